/* pulse_page.c - the seals and the size tell a page from any other file. See pulse_page.h. */
#include "base/pulse_page.h"

#include <assert.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"

#define FILE_BYTES 4096
#define SEALS (F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW)

static_assert(sizeof(struct pulse_page) <= FILE_BYTES, "other releases expect this size");

static bool is_page(int fd)
{
    struct stat status;
    int seals = fcntl(fd, F_GET_SEALS);
    return seals >= 0 && (seals & SEALS) == SEALS && fstat(fd, &status) == 0 &&
           status.st_size == FILE_BYTES;
}

int pulse_page_create(void)
{
    int fd = memfd_create("pulse", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd >= 0 && (ftruncate(fd, FILE_BYTES) != 0 || fcntl(fd, F_ADD_SEALS, SEALS) != 0)) {
        file_close(fd);
        return -1;
    }
    return fd;
}

struct pulse_page *pulse_page_map(int fd)
{
    void *memory = is_page(fd) ? mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
                               : MAP_FAILED;
    return memory != MAP_FAILED ? memory : NULL;
}

void pulse_page_unmap(struct pulse_page **page)
{
    if (*page != NULL) {
        (void)munmap(*page, FILE_BYTES); /* it fails only for a wrong address */
    }
    *page = NULL;
}

void pulse_page_reset_own(void)
{
    struct pulse_page *page = pulse_page_map(PULSE_PAGE_FD);
    if (page != NULL) {
        atomic_store(&page->pulse.due_ms, 0);
    }
    pulse_page_unmap(&page);
}

void pulse_page_keep_for_exec(void)
{
    if (is_page(PULSE_PAGE_FD)) {
        (void)fcntl(PULSE_PAGE_FD, F_SETFD, 0); /* it fails only for a closed descriptor */
    }
}
