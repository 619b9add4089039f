/* prune.c - remove the fields that an applier has given up, unless another manager owns them.
 *
 * Each manager's fields are paths in the version that it used. With several versions, the object
 * is first pruned in the version of the earlier apply. It then passes through each other version,
 * where it gets back what the managers of that version own. A conversion drops nulls, so on that
 * way an emptied block has to stay a block. Within one version it becomes null, as upstream.
 */
#include "api/kube/fields/fields_internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"

/* One version, and all that is owned in it. */
struct version {
    const char *name;
    const struct kube_type *type;
    const struct val *owned;
    struct owners owners;
};

/* A version that the resource no longer has counts as the writer's. */
static struct version *version_of(const struct fields_writer *writer, struct dict *versions,
                                  const char *api_version)
{
    const struct kube_type *other = fields_other_type(writer, api_version);
    const char *name = other != NULL ? api_version : writer->api_version;
    struct version *version = dict_get(versions, slice_str(name));
    if (version == NULL) {
        version = xarena_alloc(writer->arena, sizeof *version);
        *version = (struct version){.name = name, .type = other != NULL ? other : writer->type};
        dict_put(versions, slice_str(name), version);
    }
    return version;
}

/* *out is a copy of `object` in the version `to`. */
static struct kube_status *copy_as(const struct fields_writer *writer, const struct val *object,
                                   const struct version *from, const struct version *to,
                                   struct val **out)
{
    *out = val_clone(writer->arena, object);
    return from == to ? NULL : fields_convert(writer, *out, from->type, from->name, to->name);
}

/* Remove the fields of `candidates` that `model` lacks, unless they are owned. */
static void prune_like(struct arena *a, const struct version *version, struct val *object,
                       const struct val *candidates, const struct val *model)
{
    fields_prune(a, version->type, object, candidates,
                 fieldset_union(a, version->owned, fields_named_by(a, version->type, model)),
                 EMPTIED_STAYS);
}

/* Give *pruned, which is in the version `last`, what others own in the version `other`. */
static struct kube_status *restore(const struct fields_writer *writer, const struct val *merged,
                                   const struct version *own, const struct version *last,
                                   const struct version *other, struct val **pruned)
{
    struct arena *a = writer->arena;
    struct val *whole = NULL;
    struct val *model = NULL;
    struct kube_status *status = copy_as(writer, merged, own, other, &whole);
    status = status != NULL ? status : copy_as(writer, *pruned, last, other, &model);
    if (status != NULL) {
        return status;
    }
    prune_like(a, other, whole, fields_named_by(a, other->type, whole), model);
    return copy_as(writer, whole, other, last, pruned);
}

/* Make the change from `before` to `after`, both in the version `last`, in `object`. Fields that
 * `last` cannot hold stay as they are. */
static struct kube_status *carry_back(const struct fields_writer *writer, const struct version *own,
                                      const struct version *last, const struct val *before,
                                      const struct val *after, struct val *object)
{
    struct arena *a = writer->arena;
    struct val *from = NULL;
    struct val *to = NULL;
    struct kube_status *status = copy_as(writer, before, last, own, &from);
    status = status != NULL ? status : copy_as(writer, after, last, own, &to);
    if (status != NULL) {
        return status;
    }
    if (fields_compare(a, own->type, from, to, true).changed != NULL) {
        val_assign(object, kube_json_parse_stored(a, kube_json_encode(a, to, own->type), NULL));
        return NULL;
    }
    struct val *normalized = val_clone(a, object);
    kube_drop_zeros(normalized, own->type);
    const struct val *all = fields_named_by(a, own->type, normalized);
    struct version wider = *own;
    wider.owned = fieldset_union(a, own->owned,
                                 fieldset_subtract(a, all, fields_named_by(a, own->type, from)));
    prune_like(a, &wider, object, all, to);
    return NULL;
}

static struct kube_status *prune_across(const struct fields_writer *writer,
                                        const struct dict *versions, const struct version *last,
                                        const struct val *given_up, struct val *object)
{
    struct arena *a = writer->arena;
    const struct version *own = dict_get(versions, slice_str(writer->api_version));
    struct val *whole = NULL;
    struct kube_status *status = copy_as(writer, object, own, last, &whole);
    if (status != NULL) {
        return status;
    }
    struct val *pruned = val_clone(a, whole);
    fields_prune(a, last->type, pruned, given_up, last->owned, EMPTIED_STAYS);
    if (val_equal(pruned, whole)) {
        return NULL;
    }
    const struct val *kept = NULL;
    DICT_EACH_VALUE (const struct version, other, versions) {
        if (status == NULL && other != last) {
            status = restore(writer, object, own, last, other, &pruned);
            kept = fieldset_union(a, kept, fields_named_by(a, last->type, pruned));
        }
    }
    if (status != NULL) {
        return status;
    }
    struct val *result = last == own ? object : val_clone(a, whole);
    fields_prune(a, last->type, result, given_up, fieldset_union(a, last->owned, kept),
                 EMPTIED_STAYS);
    return last == own ? NULL : carry_back(writer, own, last, whole, result, object);
}

struct kube_status *fields_prune_applied(const struct fields_writer *writer,
                                         const struct owners *owners, const struct owner *earlier,
                                         const struct val *named, struct val *object)
{
    struct arena *a = writer->arena;
    struct dict versions = {.arena = a};
    struct version *own = version_of(writer, &versions, writer->api_version);
    const struct version *last = version_of(writer, &versions, earlier->api_version);
    for (const struct owner *owner = owners->all; owner < owners->all + owners->n; owner++) {
        owners_append(a, &version_of(writer, &versions, owner->api_version)->owners, *owner);
    }
    /* The identity stays, also when the last owned field of the metadata goes. */
    const struct val *identity = fieldset_of_path(a, "metadata.name");
    DICT_EACH_VALUE (struct version, version, &versions) {
        version->owned =
            fieldset_union(a, identity, owners_union(a, version->owners.all, version->owners.n));
    }
    own->owned = fieldset_union(a, own->owned, named);
    if (versions.n > 1) {
        return prune_across(writer, &versions, last, earlier->fields, object);
    }
    fields_prune(a, own->type, object, earlier->fields, own->owned, EMPTIED_BECOMES_NULL);
    return NULL;
}
