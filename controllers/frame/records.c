/* records.c - a block holds the struct and then its key. */
#include "controllers/frame/records.h"

#include <stdlib.h>

#include "base/mem.h"

void *records_find(const struct dict *records, const char *key)
{
    return dict_get(records, slice_str(key));
}

void *records_ensure(struct dict *records, const char *key, size_t size)
{
    char *record = records_find(records, key);
    if (record == NULL) {
        record = xcalloc(1, size + strlen(key) + 1);
        stpcpy(record + size, key);
        dict_put(records, slice_str(record + size), record);
    }
    return record;
}

void records_remove(struct dict *records, const char *key)
{
    free(dict_remove(records, slice_str(key)));
}

void records_clear(struct dict *records)
{
    DICT_EACH (entry, records) {
        free(entry->value);
    }
    dict_deinit(records);
    *records = (struct dict){0};
}

void *records_create(const struct controller_settings *settings)
{
    (void)settings;
    return xcalloc(1, sizeof(struct dict));
}

void records_destroy(void *state)
{
    records_clear(state);
    free(state);
}
