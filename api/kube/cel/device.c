/* device.c - the type and the value of `device`, whose entries are grouped by domain. */
#include "api/kube/cel/device.h"

#include "api/kube/cel/library.h"

/* What the validation of a ResourceSlice allows. */
#define DOMAIN_BYTES_MAX 63u
#define ID_BYTES_MAX 32u
#define VALUE_BYTES_MAX 64u
#define ENTRIES_MAX 32u

#define SCRATCH_BYTES 8192u
#define SETUP_STEPS 50u /* about what the arena and the variable take */

static struct cel_type *sized(struct arena *a, enum cel_kind kind, uint64_t size_max)
{
    struct cel_type *type = cel_type_new(a, kind, NULL);
    type->size_max = size_max;
    return type;
}

static const struct cel_type *map_of(struct arena *a, uint64_t key_bytes_max,
                                     const struct cel_type *element)
{
    struct cel_type *map = sized(a, CEL_MAP, ENTRIES_MAX);
    map->key = sized(a, CEL_STRING, key_bytes_max);
    map->element = element;
    return map;
}

const struct cel_program *cel_device_compile(struct arena *a, struct slice expression,
                                             bool is_strict)
{
    struct cel_type *device = cel_type_object(a, "kubernetes.DRADevice", NULL);
    cel_type_add_field(device, "allowMultipleAllocations", sized(a, CEL_BOOL, 1));
    struct cel_type *attribute = sized(a, CEL_DYN, VALUE_BYTES_MAX);
    attribute->name = is_strict ? CEL_ANY_NAME : attribute->name;
    const struct cel_type *attributes = map_of(a, ID_BYTES_MAX, attribute);
    const struct cel_type *capacities = map_of(a, ID_BYTES_MAX, CEL_TYPE_OF(QUANTITY));
    cel_type_add_field(device, "driver", sized(a, CEL_STRING, DOMAIN_BYTES_MAX));
    cel_type_add_field(device, "attributes", map_of(a, DOMAIN_BYTES_MAX, attributes));
    cel_type_add_field(device, "capacity", map_of(a, DOMAIN_BYTES_MAX, capacities));
    struct cel_environment environment = {
        .variables = {{"device", device}}, .has_bind = true, .is_strict = is_strict};
    struct cel_program *program = cel_compile(a, &environment, expression);
    if (program->error != NULL) {
        program->error = str_printf(a, "%s failed: %s", program->stage, program->error);
    } else if (program->type->kind != CEL_BOOL && !cel_type_equal(program->type, attribute)) {
        program->error = str_printf(a, "must evaluate to bool or the unknown type, not %s",
                                    cel_type_text(a, program->type));
    }
    return program;
}

static struct cel_value entry_value(struct cel_run *run, const struct val *entry, bool is_capacity)
{
    if (is_capacity) {
        return cel_parse_quantity(run, val_has(entry, "value") ? val_slice(entry, "value")
                                                               : slice_str("0"));
    }
    return val_has(entry, "version") ? cel_parse_semver(run, val_slice(entry, "version"))
                                     : cel_import(run, val_first(entry), CEL_TYPE_OF(DYN));
}

static bool supply_empty_domain(struct cel_run *run, void *context, struct slice key,
                                struct cel_value *out)
{
    (void)context;
    (void)key;
    *out = cel_collection_new(run, CEL_TYPE_OF(MAP));
    return true;
}

static struct cel_value by_domain(struct cel_run *run, const char *driver,
                                  const struct val *entries, bool is_capacity)
{
    struct cel_value domains = cel_collection_new(run, CEL_TYPE_OF(MAP));
    VAL_EACH (entry, entries) {
        const char *slash = strchr(entry->key, '/');
        struct cel_value id = cel_str(slash != NULL ? slash + 1 : entry->key);
        struct cel_value name = slash != NULL
                                    ? cel_string(slice_of(entry->key, (size_t)(slash - entry->key)))
                                    : cel_str(driver);
        struct cel_value domain;
        struct cel_value existing;
        if (!cel_find(run, domains, name, &domain)) {
            domain = cel_collection_new(run, CEL_TYPE_OF(MAP));
            cel_insert(run, domains, name, domain);
        }
        if (!cel_find(run, domain, id, &existing)) {
            cel_insert(run, domain, id, entry_value(run, entry, is_capacity));
        }
    }
    domains.collection->supply = supply_empty_domain;
    return domains;
}

const char *cel_device_matches(struct arena *a, const struct cel_program *selector,
                               const char *driver, const struct val *device, bool *matches,
                               uint64_t *n_steps)
{
    struct cel_run run = {.arena = xarena_create(SCRATCH_BYTES)};
    struct cel_value v = cel_collection_new(&run, CEL_TYPE_OF(MAP));
    cel_insert(&run, v, cel_str("driver"), cel_str(driver));
    cel_insert(&run, v, cel_str("allowMultipleAllocations"),
               cel_bool(val_bool(device, "allowMultipleAllocations")));
    cel_insert(&run, v, cel_str("attributes"),
               by_domain(&run, driver, val_at(device, "attributes"), false));
    cel_insert(&run, v, cel_str("capacity"),
               by_domain(&run, driver, val_at(device, "capacity"), true));
    struct cel_value result = cel_evaluate(&run, selector, &v);
    const char *error = NULL;
    if (result.kind == CEL_ERROR) {
        error = str_copy(a, result.error);
    } else if (result.kind != CEL_BOOL) {
        error = str_printf(a, "CEL result of type %s could not be converted to bool",
                           cel_type_name(result));
    }
    *matches = cel_is_true(result);
    *n_steps = cel_cost_add(*n_steps, cel_cost_add(run.steps, SETUP_STEPS));
    arena_destroy(&run.arena);
    return error;
}
