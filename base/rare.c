/* rare.c - see rare.h. */
#include "base/rare.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

void rare_record(const char *name)
{
    const char *path = getenv("PINTLE_MARKS_FILE");
    if (path != NULL) {
        FILE *file = fopen(path, "ae");
        ASSERT(file != NULL);
        fprintf(file, "%s\n", name);
        ASSERT(fclose(file) == 0);
    }
}
