/* records.c - a block holds the struct and then its key. */
#include "controllers/frame/records.h"

#include <stdlib.h>

void *records_find(const struct dict *records, const char *key)
{
    return dict_get(records, slice_str(key));
}

void *records_ensure(struct dict *records, const char *key, size_t size)
{
    return dict_ensure(records, slice_str(key), size);
}

void records_remove(struct dict *records, const char *key)
{
    free(dict_remove(records, slice_str(key)));
}

void records_clear(void *records)
{
    dict_clear(records, free);
}
