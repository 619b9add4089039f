/* fuzz_kube_fields_apply.c - updates and applies of one pod by several managers.
 *
 * The input is a JSON list of objects. The first of every four is an update, which may bring its
 * own managedFields; the others are applied. Force must resolve every conflict, and every
 * recorded set must be well formed.
 */
#include "api/kube/fields/fields.h"
#include "api/kube/fields/fieldset.h"
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct val *update(const struct fields_writer *writer, const struct val *pod,
                          struct val *object)
{
    bool accepted = kube_normalize(writer->arena, object, writer->type, NULL) == NULL &&
                    fields_update(writer, pod, object) == NULL;
    return accepted ? object : NULL;
}

static struct val *apply(const struct fields_writer *writer, const struct val *pod,
                         const struct val *config)
{
    struct arena *a = writer->arena;
    struct slice json = kube_json_encode(a, pod != NULL ? pod : val_new_map(a), writer->type);
    struct val *live = kube_json_parse_stored(a, json, NULL);
    struct val *object = NULL;
    struct kube_status *status = fields_apply(writer, val_clone(a, live), config, false, &object);
    if (kube_status_is(status, "Conflict")) {
        status = fields_apply(writer, live, config, true, &object);
        ASSERT(status == NULL);
    }
    return status == NULL && kube_normalize(a, object, writer->type, NULL) == NULL ? object : NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const managers[] = {"updater", "kubectl", "other", "kubectl"};
    struct arena *a = xarena_create(4096);
    struct fields_writer writer = {.arena = a,
                                   .resource = KUBE_RESOURCE(pods),
                                   .subresource = "",
                                   .api_version = "v1",
                                   .type = KUBE_TYPE(core_v1_Pod)};
    const struct val *pod = NULL;
    size_t turn = 0;
    VAL_EACH (object, kube_json_parse(a, slice_of(data, size), NULL)) {
        if (object->type != VAL_MAP) {
            break;
        }
        writer.manager = managers[turn];
        struct val *next = turn == 0 ? update(&writer, pod, object) : apply(&writer, pod, object);
        VAL_EACH (entry, val_at(next, "metadata.managedFields")) {
            struct val *fields = val_get(entry, "fieldsV1");
            ASSERT(val_first(fields) != NULL);
            ASSERT(fieldset_accept(fields));
        }
        pod = next != NULL ? next : pod;
        turn = (turn + 1) % ARRAY_LEN(managers);
    }
    arena_destroy(&a);
    return 0;
}
