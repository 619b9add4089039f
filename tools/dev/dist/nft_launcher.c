/* nft_launcher.c - the archive's bin/nft. It runs Debian's nft from ../nft with the loader and the
 * libraries beside it, because that program needs a newer glibc than the host may have. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CANNOT_RUN 127
#define LOADER_WORDS 7

static int fail(const char *what)
{
    (void)fprintf(stderr, "nft: %s: %s\n", what, strerror(errno));
    return CANNOT_RUN;
}

int main(int argc, char **argv)
{
    char self[PATH_MAX] = "";
    if (readlink("/proc/self/exe", self, sizeof(self) - 1) <= 0) {
        return fail("/proc/self/exe");
    }
    *strrchr(self, '/') = '\0';
    char *folder = NULL;
    char *loader = NULL;
    char *program = NULL;
    if (asprintf(&folder, "%s/../nft", self) < 0 || asprintf(&loader, "%s/ld.so", folder) < 0 ||
        asprintf(&program, "%s/nft", folder) < 0) {
        return fail("start");
    }
    char **words = calloc((size_t)argc + LOADER_WORDS, sizeof(*words));
    if (words == NULL) {
        return fail("start");
    }
    char *head[LOADER_WORDS] = {
        loader, "--inhibit-cache", "--library-path", folder, "--argv0", "nft", program,
    };
    memcpy(words, head, sizeof(head));
    for (int i = 1; i < argc; i++) {
        words[LOADER_WORDS + i - 1] = argv[i];
    }
    (void)execv(loader, words);
    free(words);
    return fail(loader);
}
