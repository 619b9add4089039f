/* version.h - the version and the commit that a program was built from.
 *
 * What        Both are in the generated library pintle_commit, so that a new commit recompiles one
 *             file. The macro PINTLE_VERSION names only the series, as MAJOR.MINOR.0.
 * Callers     the programs.   Thread  any.
 */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

extern const char pintle_version[]; /* rises with each commit, in the order of strverscmp */
extern const char pintle_commit[];  /* as `git describe` names it, or "unknown" */

static inline void version_print(void)
{
    (void)printf("Pintle %s (%s)\n", pintle_version, pintle_commit);
}

/* Answers `PROGRAM --version`, except under the name of one of etcd's tools, which refuse it. */
static inline bool version_answer(int argc, char **argv)
{
    if (argc != 2 || strcmp(argv[1], "--version") != 0 ||
        strncmp(basename(argv[0]), "etcd", strlen("etcd")) == 0) {
        return false;
    }
    version_print();
    return true;
}

#endif
