/* holder.c - see holder.h. */
#include "cluster/members/holder.h"

#include "api/kube/object/json.h"

const struct shape_member machine_shape[] = {
    {SHAPE(struct machine, id, "id", SHAPE_TEXT)},
    {SHAPE(struct machine, address, "address", SHAPE_TEXT)},
    {0},
};

const struct shape_member holder_shape[] = {
    {SHAPE(struct holder, key, "key", SHAPE_TEXT)},
    {SHAPE(struct holder, former_key, "formerKey", SHAPE_TEXT)},
    {SHAPE(struct holder, barred, "barred", SHAPE_BOOL)},
    {SHAPE(struct holder, joining, "joining", SHAPE_BOOL)},
    {SHAPE_OF(struct holder, machine, "machine", machine_shape)},
    {SHAPE(struct holder, instance, "instance", SHAPE_TEXT)},
    {SHAPE(struct holder, asked, "asked", SHAPE_INT)},
    {SHAPE(struct holder, answered, "answered", SHAPE_INT)},
    {0},
};

struct holder *holder_replaced(struct arena *a, const struct holder *before, const char *key,
                               struct machine machine)
{
    struct holder *after = xarena_alloc(a, sizeof(*after));
    *after = (struct holder){
        .key = key,
        .removed = key[0] == '\0',
        .former_key = before->key[0] != '\0' ? before->key : before->former_key,
        .barred = before->barred,
        .machine = {.id = str_or(machine.id, ""), .address = str_or(machine.address, "")},
        .instance = "",
        .asked = before->asked,
        .answered = before->answered,
        .revision = before->revision,
    };
    return after;
}

struct holder *holder_removed(struct arena *a, const struct holder *before)
{
    struct holder *after = holder_replaced(a, before, "", (struct machine){0});
    after->barred = true;
    return after;
}

/* If the two stored values name different host keys, the first one was changed without the second.
 * The details then describe the previous holder. */
struct holder holder_decode(struct arena *a, const char *key, const char *details)
{
    struct holder holder = {0};
    ASSERT(shape_decode(a, holder_shape, kube_json_parse(a, slice_str(str_or(details, "{}")), NULL),
                        &holder));
    if (!str_eq(holder.key, str_or(key, ""))) {
        holder = *holder_replaced(a, &holder, str_or(key, ""), (struct machine){0});
    }
    holder.removed = key != NULL && key[0] == '\0';
    return holder;
}

const char *holder_details(struct arena *a, const struct holder *holder)
{
    return kube_json_text(a, shape_encode(a, holder_shape, holder));
}

static bool differs(const char *x, const char *y)
{
    return x != NULL && y != NULL && x[0] != '\0' && y[0] != '\0' && !str_eq(x, y);
}

bool machine_is_known(struct machine machine)
{
    return str_or(machine.id, "")[0] != '\0' || str_or(machine.address, "")[0] != '\0';
}

bool machine_is_same(struct machine known, struct machine seen)
{
    return !differs(known.id, seen.id) && !differs(known.address, seen.address);
}

bool machine_is_other(struct machine known, struct machine seen)
{
    return differs(known.id, seen.id) && differs(known.address, seen.address);
}
