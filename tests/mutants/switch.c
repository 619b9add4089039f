/* switch.c - see switch.h. In a sample's copy of the tree, this file is a part of base. */
#include "tests/mutants/switch.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define MUTANTS_MAX 10000 /* tests/mutants/sample refuses a larger sample */

static long chosen;
static const char *reached_folder;
static atomic_bool reached[MUTANTS_MAX + 1];

__attribute__((constructor)) static void read_environment(void)
{
    const char *number = getenv("PINTLE_MUTANT");
    chosen = number != NULL ? strtol(number, NULL, 10) : 0;
    reached_folder = getenv("PINTLE_REACHED");
}

/* A folder needs no file descriptor, which a test may have used up. */
__attribute__((noinline)) static void leave_number(int number)
{
    int saved = errno;
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%d", reached_folder, number);
    reached[number] = mkdir(path, 0700) == 0 || errno == EEXIST;
    errno = saved;
}

bool mutant_is_on(int number)
{
    if (reached_folder != NULL && !reached[number]) {
        leave_number(number);
    }
    return number == chosen;
}
