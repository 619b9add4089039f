/* record.c - append the name of each mark that is reached to the file $PINTLE_MARKS. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/rare.h"

void rare_record(const char *name)
{
    const char *path = getenv("PINTLE_MARKS");
    if (path != NULL) {
        FILE *file = fopen(path, "ae");
        ASSERT(file != NULL);
        fprintf(file, "%s\n", name);
        ASSERT(fclose(file) == 0);
    }
}
