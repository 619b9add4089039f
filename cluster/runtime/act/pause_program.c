/* pause_program.c - the program /pause, as the bytes of an executable.
 *
 * It makes four system calls, so it is written for the assembler and needs no library or linker:
 *
 *   rt_sigaction(SIGCHLD, SIG_IGN)       the kernel reaps its children
 *   rt_sigprocmask(SIG_BLOCK, stop)      process 1 gets only signals that it blocks or handles
 *   rt_sigtimedwait(stop)                until one of SIGINT and SIGTERM has come
 *   exit_group(0)
 */
#include <elf.h>

#include "cluster/runtime/act/pause.h"

#define LOAD_ADDRESS 0x400000u
#define LOAD_ALIGNMENT 0x10000u /* the largest page size */

#if defined(__x86_64__)
#define MACHINE EM_X86_64
#define ARCHITECTURE "amd64"
#define INSTRUCTIONS                                                                               \
    "   mov $8, %r10d\n xor %edx, %edx\n"                                                          \
    "   mov $17, %edi\n lea 2f(%rip), %rsi\n mov $13, %eax\n syscall\n"                            \
    "   xor %edi, %edi\n lea 3f(%rip), %rsi\n mov $14, %eax\n syscall\n"                           \
    "1: lea 3f(%rip), %rdi\n xor %esi, %esi\n mov $128, %eax\n syscall\n"                          \
    "   test %eax, %eax\n js 1b\n"                                                                 \
    "   xor %edi, %edi\n mov $231, %eax\n syscall\n"
#elif defined(__aarch64__) && defined(__AARCH64EL__)
#define MACHINE EM_AARCH64
#define ARCHITECTURE "arm64"
#define INSTRUCTIONS                                                                               \
    "   mov x3, 8\n mov x2, 0\n"                                                                   \
    "   mov x0, 17\n adr x1, 2f\n mov x8, 134\n svc 0\n"                                           \
    "   mov x0, 0\n adr x1, 3f\n mov x8, 135\n svc 0\n"                                            \
    "1: adr x0, 3f\n mov x1, 0\n mov x8, 137\n svc 0\n"                                            \
    "   tbnz x0, 63, 1b\n"                                                                         \
    "   mov x0, 0\n mov x8, 94\n svc 0\n"
#else
#define MACHINE EM_NONE
#define ARCHITECTURE ""
#define INSTRUCTIONS ""
#endif

/* Label 2 is the kernel's struct sigaction with SIG_IGN, and 3 the set of SIGINT and SIGTERM. */
__asm__(".pushsection .rodata\n .balign 8\n"
        ".globl pause_code, pause_code_end\n .hidden pause_code, pause_code_end\n"
        "pause_code:\n" INSTRUCTIONS " .balign 8\n"
        "2: .quad 1, 0, 0, 0\n"
        "3: .quad 0x4002\n"
        "pause_code_end:\n .popsection\n");
extern const uint8_t pause_code[], pause_code_end[];

struct headers {
    Elf64_Ehdr file;
    Elf64_Phdr code, stack;
};

bool pause_is_built_in(void)
{
    return MACHINE != EM_NONE;
}

struct slice pause_program(struct arena *a, const char **architecture)
{
    size_t code_bytes = (uintptr_t)pause_code_end - (uintptr_t)pause_code;
    size_t size = sizeof(struct headers) + code_bytes;
    const struct headers headers = {
        .file = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB,
                             EV_CURRENT},
                 .e_type = ET_EXEC,
                 .e_machine = MACHINE,
                 .e_version = EV_CURRENT,
                 .e_entry = LOAD_ADDRESS + sizeof(headers),
                 .e_phoff = sizeof(Elf64_Ehdr),
                 .e_ehsize = sizeof(Elf64_Ehdr),
                 .e_phentsize = sizeof(Elf64_Phdr),
                 .e_phnum = 2},
        .code = {.p_type = PT_LOAD,
                 .p_flags = PF_R | PF_X,
                 .p_vaddr = LOAD_ADDRESS,
                 .p_paddr = LOAD_ADDRESS,
                 .p_filesz = size,
                 .p_memsz = size,
                 .p_align = LOAD_ALIGNMENT},
        .stack = {.p_type = PT_GNU_STACK, .p_flags = PF_R | PF_W},
    };
    uint8_t *program = xarena_alloc(a, size);
    memcpy(program, &headers, sizeof(headers));
    memcpy(program + sizeof(headers), pause_code, code_bytes);
    *architecture = ARCHITECTURE;
    return slice_of(program, size);
}
