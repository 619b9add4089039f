/* inventory.c - see inventory.h. */
#include "recovery/offsite/inventory.h"

#include <stdlib.h>

#include "base/mem.h"

void inventory_append(struct inventory *inventory, const struct offsite_object *object)
{
    if (inventory->n == inventory->room) {
        inventory->room = 2 * inventory->room + 16;
        inventory->objects = xrealloc(inventory->objects, inventory->room * sizeof(*object));
    }
    inventory->objects[inventory->n++] = *object;
}

void inventory_sort(struct inventory *inventory)
{
    if (inventory->n > 0) {
        qsort(inventory->objects, inventory->n, sizeof(*inventory->objects), offsite_compare);
    }
}

bool inventory_read(const struct s3_object *listed, struct offsite_object *out)
{
    bool is_ours = offsite_name_parse(listed->name, out);
    out->bytes = listed->size;
    out->stored_s = listed->modified_s;
    return is_ours;
}

enum err inventory_check_limit(const struct inventory *inventory, struct err_ctx *ec)
{
    if (inventory->n <= INVENTORY_OBJECTS_MAX) {
        return OK;
    }
    return err_set(ec, ERR_LIMIT, "there are more than %zu objects; remove old ones",
                   INVENTORY_OBJECTS_MAX);
}

static enum err take(void *inventory, const struct s3_object *listed, struct err_ctx *ec)
{
    struct offsite_object object;
    if (inventory_read(listed, &object)) {
        inventory_append(inventory, &object);
    }
    return inventory_check_limit(inventory, ec);
}

enum err inventory_list(struct inventory *inventory, struct s3 *s3, const char *prefix,
                        const char *after, struct err_ctx *ec)
{
    const struct s3_listing listing = {
        .prefix = prefix, .after = after, .each = take, .arg = inventory};
    enum err e = s3_list(s3, &listing, ec);
    inventory_sort(inventory);
    return e;
}

enum err inventory_list_after(struct inventory *inventory, struct s3 *s3,
                              struct offsite_history history, enum offsite_kind kind,
                              uint64_t index, struct err_ctx *ec)
{
    return inventory_list(inventory, s3, offsite_folder(history, kind).text,
                          offsite_name_after(history, kind, index).text, ec);
}

enum err inventory_list_newest(struct inventory *inventory, struct s3 *s3,
                               struct offsite_history history, struct err_ctx *ec)
{
    enum err e = inventory_list_after(inventory, s3, history, OFFSITE_SNAPSHOT, 0, ec);
    uint64_t index = inventory->n > 0 ? inventory->objects[inventory->n - 1].index - 1 : 0;
    return e == OK ? inventory_list_after(inventory, s3, history, OFFSITE_PIECE, index, ec) : e;
}

const struct offsite_object *inventory_find(const struct inventory *inventory,
                                            const struct offsite_object *object)
{
    if (inventory->n == 0) {
        return NULL;
    }
    return bsearch(object, inventory->objects, inventory->n, sizeof(*object), offsite_compare);
}

struct offsite_set inventory_set(const struct inventory *inventory)
{
    return (struct offsite_set){inventory->objects, inventory->n};
}

bool inventory_next(const struct inventory *inventory, struct offsite_set *set)
{
    size_t at = set->objects == NULL ? 0 : (size_t)(set->objects - inventory->objects) + set->n;
    if (at == inventory->n) {
        return false;
    }
    *set = (struct offsite_set){.objects = &inventory->objects[at]};
    while (at + set->n < inventory->n &&
           offsite_history_eq(set->objects[set->n].history, set->objects->history)) {
        set->n++;
    }
    return true;
}

void inventory_deinit(struct inventory *inventory)
{
    free(inventory->objects);
    *inventory = (struct inventory){0};
}

static enum err take_folder(void *arg, const struct s3_object *listed, struct err_ctx *ec)
{
    struct inventory_histories *histories = arg;
    struct offsite_history history;
    if (!offsite_history_parse(listed->name, &history)) {
        return OK;
    }
    if (histories->n == INVENTORY_HISTORIES_MAX) {
        return err_set(ec, ERR_LIMIT, "there are more than %u histories", INVENTORY_HISTORIES_MAX);
    }
    histories->found[histories->n++] = history;
    return OK;
}

enum err inventory_histories(struct s3 *s3, const char *prefix, struct inventory_histories *out,
                             struct err_ctx *ec)
{
    out->n = 0;
    const struct s3_listing listing = {
        .prefix = prefix, .folds = true, .each = take_folder, .arg = out};
    return s3_list(s3, &listing, ec);
}
