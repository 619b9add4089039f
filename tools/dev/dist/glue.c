/* glue.c - lets Debian's static libraries work on any distribution. Only the archives link it. */
#include <curl/curl.h>
#include <errno.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#define AUTHORITIES_FOLDER "/etc/ssl/certs"

/* The linker's --wrap chooses these names. NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl*) */
const char *__wrap_X509_get_default_cert_file(void);
const char *__wrap_X509_get_default_cert_dir(void);
CURL *__wrap_curl_easy_init(void);
CURL *__real_curl_easy_init(void);

/* OpenSSL would look below /usr/lib/ssl, which only Debian and its relatives have. */
const char *__wrap_X509_get_default_cert_file(void)
{
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Amazon Linux */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (access(files[i], R_OK) == 0) {
            return files[i];
        }
    }
    return "/etc/ssl/cert.pem";
}

const char *__wrap_X509_get_default_cert_dir(void)
{
    return AUTHORITIES_FOLDER;
}

/* Sets what a distribution compiles into its libcurl. A caller may replace or clear it. */
CURL *__wrap_curl_easy_init(void)
{
    CURL *easy = __real_curl_easy_init();
    const char *file = __wrap_X509_get_default_cert_file();
    if (easy != NULL && access(file, R_OK) == 0) {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, file);
        (void)curl_easy_setopt(easy, CURLOPT_PROXY_CAINFO, file);
    }
    if (easy != NULL) {
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, AUTHORITIES_FOLDER);
        (void)curl_easy_setopt(easy, CURLOPT_PROXY_CAPATH, AUTHORITIES_FOLDER);
    }
    return easy;
}

/* glibc 2.35's struct dl_find_object, as far as gcc's unwinder reads it. */
struct found_object {
    uint64_t flags;
    void *map_start, *map_end, *link_map;
    const void *eh_frame;
};

struct search {
    uintptr_t address;
    struct found_object *found;
};

static int search_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    (void)size;
    const struct search *search = arg;
    int holds_address = 0;
    *search->found = (struct found_object){0};
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        uintptr_t start = object->dlpi_addr + segment->p_vaddr;
        holds_address |= segment->p_type == PT_LOAD && search->address - start < segment->p_memsz;
        if (segment->p_type == PT_GNU_EH_FRAME) {
            search->found->eh_frame = (const void *)start;
        }
    }
    return holds_address;
}

/* The unwinder of crash reports asks for the tables of the code at an address. The name is set
 * apart, because newer headers declare it with their own struct. */
int find_object(void *address, struct found_object *found) __asm__("_dl_find_object");
__attribute__((visibility("hidden"))) int find_object(void *address, struct found_object *found)
{
    return dl_iterate_phdr(search_object, &(struct search){(uintptr_t)address, found}) ? 0 : -1;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl*) */

/* Of glibc 2.36. Expat, c-ares and libxcrypt call it. */
void arc4random_buf(void *buffer, size_t bytes)
{
    for (size_t at = 0; at < bytes;) {
        ssize_t n = getrandom((char *)buffer + at, bytes - at, 0);
        if (n < 0 && errno != EINTR) {
            abort();
        }
        at += n > 0 ? (size_t)n : 0;
    }
}
