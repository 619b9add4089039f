/* device_slice.c - ResourceSlice: the devices that a driver publishes. */
#include "api/kube/object/quantity.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/rules/groups/groups.h"

#define DEVICES_MAX 128u
#define COMPLEX_DEVICES_MAX 64u /* when a device has taints or consumes counters */
#define PROPERTIES_MAX 32       /* attributes and capacities of one device */
#define COUNTER_SETS_MAX 8
#define CONSUMED_SETS_MAX 2
#define COUNTERS_MAX 32
#define TAINTS_MAX 16
#define BINDING_CONDITIONS_MAX 4
#define VALID_VALUES_MAX 10
#define POOL_NAME_BYTES_MAX 253u
#define IDENTIFIER_BYTES_MAX 32u
#define ATTRIBUTE_BYTES_MAX 64
#define TERMS "nodeSelector.nodeSelectorTerms"

void prepare_device_slice(struct kube_change *change)
{
    VAL_EACH (device, val_at(change->object, "spec.devices")) {
        VAL_EACH (taint, val_at(device, "taints")) {
            if (!val_has(taint, "timeAdded")) {
                timestamp_set(change->arena, taint, "timeAdded", change->now_s * TIMESTAMP_SECOND,
                              TIMESTAMP_SECONDS);
            }
        }
    }
}

void check_pool_name(const struct check *c)
{
    check_max_bytes(c, "", POOL_NAME_BYTES_MAX);
    for (const char **part = str_split(c->arena, check_string(c), '/'); *part != NULL; part++) {
        check_text(c, "", slice_str(*part), NAME_DNS_SUBDOMAIN);
    }
}

/* Whether an update leaves the devices of a slice or a claim as they are stored. Kubernetes before
 * 1.38 accepted some errors in them, which must not keep the object from being updated. */
static bool keeps_devices(const struct check *c)
{
    return c->change->old != NULL && val_equal(val_probe(c->change->old, "spec.devices"),
                                               val_probe(c->change->object, "spec.devices"));
}

/* [domain "/"] identifier */
void check_attribute_name(const struct check *c, const char *name)
{
    const char *slash = strchr(name, '/');
    const char *identifier = slash != NULL ? slash + 1 : name;
    if (strchr(identifier, '/') != NULL) {
        if (!keeps_devices(c)) {
            cause_invalid_str(c, "", name, "must not contain more than one slash");
        }
        return;
    }
    if (slash == name) {
        cause_invalid_str(c, "", "", "the domain must not be empty");
    } else if (slash != NULL) {
        check_csi_driver_name(
            CHECK_VALUE(c, "", val_new_slice(c->arena, slice_of(name, (size_t)(slash - name)))));
    }
    if (slash != NULL && *identifier == '\0') {
        cause_invalid_str(c, "", "", "the name must not be empty");
        return;
    }
    if (strlen(identifier) > IDENTIFIER_BYTES_MAX) {
        cause_too_long(c, "", IDENTIFIER_BYTES_MAX);
    }
    check_text(c, "", slice_str(identifier), NAME_C_IDENTIFIER);
}

static void check_property_key(const struct check *c)
{
    check_attribute_name(c->parent, c->v->key);
}

/* The number of dotted parts of a version; 0 when one is malformed. */
static size_t count_version_parts(char *text, const char *characters, bool leading_zeros)
{
    size_t n = 0;
    for (; text != NULL; n++) {
        const char *part = strsep(&text, ".");
        if (!str_consists_of(part, characters) ||
            (!leading_zeros && part[0] == '0' && str_consists_of(part + 1, DIGITS))) {
            return 0;
        }
    }
    return n;
}

static void check_semantic_version(const struct check *c)
{
    char *build = str_copy(c->arena, check_string(c));
    char *prerelease = strsep(&build, "+");
    if (count_version_parts(strsep(&prerelease, "-"), DIGITS, false) != 3 ||
        (prerelease != NULL && count_version_parts(prerelease, ALPHANUMERICS "-", false) == 0) ||
        (build != NULL && count_version_parts(build, ALPHANUMERICS "-", true) == 0)) {
        cause_invalid(c, "", "must be a string compatible with semver.org spec 2.0.0");
    }
}

static void check_one_value(const struct check *c)
{
    if (c->v->len != 1) {
        cause_add(c, "", CAUSE_INVALID, check_show(c->arena, c->v->len > 0 ? c->v : NULL),
                  "exactly one value must be specified");
    }
}

static const struct field_rule attribute[] = {
    {"", .check = check_property_key},
    {"string", .max_bytes = ATTRIBUTE_BYTES_MAX},
    {"version", .max_bytes = ATTRIBUTE_BYTES_MAX, .check = check_semantic_version},
    {"", .check = check_one_value},
    {0},
};

/* --- request policies; a cursor's parent is the policy, whose parent is the capacity --- */

/* Report `amount` when it compares to `bound` as `sign`. Either may be absent. */
static void refuse_beyond(const struct check *c, const char *path, const struct val *amount,
                          int sign, const struct val *bound, const char *detail)
{
    if (amount != NULL && bound != NULL &&
        quantity_cmp(quantity_of(amount), quantity_of(bound)) == sign) {
        cause_invalid_val(c, path, amount, "%s: %s", detail, val_str(bound, ""));
    }
}

static const struct val *capacity_of(const struct check *c)
{
    const struct val *value = val_at(c->parent->parent->v, "value");
    return value != NULL ? value : val_new_str(c->arena, "0");
}

static void check_valid_values(const struct check *c)
{
    const struct val *fallback = val_at(c->parent->v, "default");
    const struct val *previous = NULL;
    bool offered = false;
    CHECK_EACH (option, c, "") {
        int order =
            previous != NULL ? quantity_cmp(quantity_of(previous), quantity_of(option->v)) : -1;
        if (order > 0) {
            cause_invalid(option, "", "values must be sorted in ascending order");
        } else if (order == 0) {
            cause_duplicate(option, "");
        }
        refuse_beyond(option, "", option->v, 1, capacity_of(c),
                      "option is larger than capacity value");
        offered |= quantity_cmp(quantity_of(option->v), quantity_of(fallback)) == 0;
        previous = option->v;
    }
    if (!offered) {
        cause_invalid_val(c, "", fallback,
                          "default value is not valid according to the requestPolicy");
    }
}

/* Returns whether each amount of the range fits 63 bits. */
static bool check_countable(const struct check *c)
{
    bool countable = true;
    for (const char *const *part = STRINGS("default", "min", "max", "step"); *part != NULL;
         part++) {
        const struct val *amount = val_at(str_eq(*part, "default") ? c->parent->v : c->v, *part);
        bool is_negative = quantity_sign(quantity_of(amount)) < 0;
        if (is_negative ||
            quantity_cmp(quantity_of(amount), quantity_of_int(INT64_MAX, QUANTITY_DECIMAL)) > 0) {
            cause_invalid_val(c, *part, amount, "%s",
                              is_negative ? "must be greater than or equal to 0"
                                          : "must not be larger than 9223372036854775807");
            countable = false;
        }
    }
    return countable;
}

static bool is_on_step(const struct val *range, struct quantity amount,
                       int64_t (*count)(struct quantity))
{
    int64_t distance = count(amount) - count(quantity_of(val_at(range, "min")));
    return distance % count(quantity_of(val_at(range, "step"))) == 0;
}

/* Upstream counts in thousandths if DRAFractionalCapacityRange is on, and else rounds each amount
 * up to a whole number. Its default depends on --min-compatibility-version, so both ways pass. */
static void check_on_step(const struct check *c, const struct val *amount)
{
    struct quantity value = quantity_of(amount);
    bool fits_thousandths = quantity_milli(value) < INT64_MAX;
    if (amount != NULL && !is_on_step(c->v, value, quantity_value) &&
        !(fits_thousandths && is_on_step(c->v, value, quantity_milli))) {
        cause_invalid_val(c, "step", amount,
                          "value is not a multiple of a given step (%s) from (%s)",
                          val_str(c->v, "step"), val_str(c->v, "min"));
    }
}

static void check_step_size(const struct check *c)
{
    struct quantity step = quantity_of(val_at(c->v, "step"));
    if (!check_that(c, "step", quantity_sign(step) > 0, "must be greater than zero")) {
        return;
    }
    struct quantity second = quantity_add(quantity_of(val_at(c->v, "min")), step);
    if (quantity_cmp(second, quantity_of(capacity_of(c))) > 0) {
        cause_invalid(c, "step", "one step %s is larger than capacity value: %s",
                      quantity_text(c->arena, second), val_str(capacity_of(c), ""));
    }
    if (check_countable(c)) {
        check_on_step(c, val_at(c->parent->v, "default"));
        check_on_step(c, val_at(c->v, "max"));
    }
}

static void check_valid_range(const struct check *c)
{
    const struct val *fallback = val_at(c->parent->v, "default");
    const struct val *total = capacity_of(c);
    const struct val *min = val_at(c->v, "min");
    const struct val *max = val_at(c->v, "max");
    if (min == NULL) {
        cause_required(c, "min", "required when validRange is defined");
        return;
    }
    refuse_beyond(c, "min", min, 1, total, "min is larger than capacity value");
    refuse_beyond(c, "default", fallback, -1, min, "default is less than min");
    refuse_beyond(c, "max", min, 1, max, "min is larger than max");
    refuse_beyond(c, "max", max, 1, total, "max is larger than capacity value");
    refuse_beyond(c, "default", fallback, 1, max, "default is more than max");
    if (val_has(c->v, "step")) {
        check_step_size(c);
    }
}

static bool has_values(const struct check *c)
{
    return field_is_set(c->v, "validValues");
}

static const struct field_rule request_policy[] = {
    {"", .when = "validRange", .applies = has_values,
     .forbidden = "exactly one policy can be specified, cannot specify \"validValues\" and "
                  "\"validRange\" at the same time"},
    {"default", .when = "validValues", .unless = "validRange",
     .required = "required when validValues is defined"},
    {"default", .when = "validRange", .unless = "validValues",
     .required = "required when validRange is defined"},
    {"validValues", .when = "default", .unless = "validRange", .max_items = VALID_VALUES_MAX,
     .check = check_valid_values},
    {"validRange", .when = "default", .unless = "validValues", .check = check_valid_range},
    {0},
};

/* --- devices --- */

/* A capacity that is already stored may stay, even if it is invalid. */
static bool keeps_capacity(const struct check *device)
{
    const struct val *old =
        val_find(val_at(device->change->old, "spec.devices"), "name", val_str(device->v, "name"));
    return old != NULL && check_same(device->arena, check_type(device, "capacity"),
                                     val_at(old, "capacity"), val_at(device->v, "capacity"));
}

static void check_properties(const struct check *c)
{
    size_t n = val_count(c->v, "attributes") + val_count(c->v, "capacity");
    if (n > PROPERTIES_MAX) {
        cause_invalid_int(c, "", (int64_t)n,
                          "the total number of attributes and capacities must not exceed %d",
                          PROPERTIES_MAX);
    }
    CHECK_EACH (member, c, "attributes") {
        check_fields(member, attribute);
    }
    if (keeps_capacity(c)) {
        return;
    }
    CHECK_EACH (capacity, c, "capacity") {
        check_property_key(capacity);
        if (val_bool(c->v, "allowMultipleAllocations")) {
            check_fields(CHECK_AT(capacity, "requestPolicy"), request_policy);
        } else {
            check_absent(capacity, "requestPolicy", "allowMultipleAllocations must be true");
        }
    }
}

static void check_counter_key(const struct check *c)
{
    check_text(c->parent, "", val_key(c->v), NAME_DNS_LABEL);
}

#define COUNTERS REQUIRED, .max_items = COUNTERS_MAX, EACH(.check = check_counter_key)

static const struct field_rule counter_set[] = {
    {"name", REQUIRED, FORMAT(NAME_DNS_LABEL)},
    {"counters", COUNTERS},
    {0},
};

static const struct field_rule consumption[] = {
    {"counterSet", REQUIRED, FORMAT(NAME_DNS_LABEL)},
    {"counters", COUNTERS},
    {0},
};

static const struct field_rule device_taint[] = {
    {"key", ALWAYS, FORMAT(NAME_QUALIFIED)},
    {"value", FORMAT(NAME_LABEL_VALUE)},
    {"effect", REQUIRED, ONE_OF("NoExecute", "NoSchedule", "None")},
    {0},
};

/* A slice or a device names its nodes in exactly one way. */
static void check_placement(const struct check *c, const char *empty_name, const char *rule,
                            const char *several)
{
    static const char *const ways[] = {"nodeName", "nodeSelector", "allNodes",
                                       "perDeviceNodeSelection"};
    const char *chosen[ARRAY_LEN(ways) + 1] = {0};
    size_t n = 0;
    if (val_slice(c->v, "nodeName").len > 0) {
        check_name(c, "nodeName", NAME_DNS_SUBDOMAIN);
    }
    check_optional(c, "nodeSelector", check_node_selector);
    for (size_t i = 0; i < ARRAY_LEN(ways); i++) {
        const struct val *v = val_at(c->v, ways[i]);
        if (val_is(v, VAL_STRING) && v->len == 0) {
            cause_invalid(c, ways[i], "%s", empty_name);
        } else if (val_is(v, VAL_BOOL) && !v->boolean) {
            cause_invalid(c, ways[i], "must be either unset or set to true");
        } else if (v != NULL) {
            chosen[n++] = ways[i];
        }
    }
    if (n == 0) {
        cause_required(c, "", rule);
    } else if (n > 1) {
        cause_invalid_str(c, "", str_printf(c->arena, "{`%s`}", str_join(c->arena, chosen, "`, `")),
                          "%s%s", rule, several);
    }
}

/* An allocation has room for only one term. */
static void refuse_terms(const struct check *c)
{
    cause_invalid(c, TERMS, "must have exactly one node selector term");
}

static void check_device_placement(const struct check *c)
{
    if (val_bool(c->change->object, "spec.perDeviceNodeSelection")) {
        check_placement(c, "must not be empty",
                        "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when "
                        "`perDeviceNodeSelection` is set to true in the ResourceSlice spec",
                        "");
        if (val_count(c->v, TERMS) > 1 && !keeps_devices(c)) {
            refuse_terms(c);
        }
    } else if (check_count_set(c, STRINGS("nodeName", "nodeSelector", "allNodes")) > 0) {
        cause_invalid_val(c, "", NULL,
                          "`nodeName`, `nodeSelector` and `allNodes` can only be set if "
                          "`perDeviceNodeSelection` is set to true in the ResourceSlice spec");
    }
}

static void check_conditions_apart(const struct check *c)
{
    struct dict successes = dict_of_elements(c->arena, val_at(c->v, "bindingConditions"), "");
    CHECK_EACH (failure, c, "bindingFailureConditions") {
        if (dict_get(&successes, val_slice(failure->v, "")) != NULL) {
            cause_invalid(failure, "",
                          "bindingFailureConditions must not overlap with bindingConditions");
        }
    }
}

const struct field_rule device_binding_fields[] = {
    {"bindingConditions", .max_items = BINDING_CONDITIONS_MAX, EACH(FORMAT(NAME_QUALIFIED)),
     .key = ""},
    {"bindingFailureConditions", .max_items = BINDING_CONDITIONS_MAX, EACH(FORMAT(NAME_QUALIFIED)),
     .key = ""},
    {"", .check = check_conditions_apart},
    {"bindingConditions", .when = "bindingFailureConditions", .unless = "bindingConditions", ALWAYS,
     .invalid = "bindingConditions are required to use bindingFailureConditions"},
    {"bindingFailureConditions", .when = "bindingConditions", .unless = "bindingFailureConditions",
     ALWAYS, .invalid = "bindingFailureConditions are required to use bindingConditions"},
    {0},
};

static const struct field_rule published_device[] = {
    {"name", ALWAYS, FORMAT(NAME_DNS_LABEL)},
    {"", .check = check_properties},
    {"taints", .on = ON_NEW_VALUE, .max_items = TAINTS_MAX, .each = device_taint},
    {"consumesCounters", .max_items = CONSUMED_SETS_MAX, .each = consumption, .key = "counterSet"},
    {"", .check = check_device_placement, .fields = device_binding_fields},
    {0},
};

static void check_device_count(const struct check *c)
{
    bool complex = false;
    VAL_EACH (device, c->v) {
        complex |= field_is_set(device, "taints") || field_is_set(device, "consumesCounters");
    }
    check_max_items(c, "", complex ? COMPLEX_DEVICES_MAX : DEVICES_MAX);
}

static void check_slice_form(const struct check *c)
{
    check_placement(c, "must be either unset or set to a non-empty string",
                    "exactly one of `nodeName`, `nodeSelector`, `allNodes`, "
                    "`perDeviceNodeSelection` is required",
                    ", but multiple fields are set");
    if (val_has(c->v, "nodeSelector") && val_count(c->v, TERMS) != 1) {
        refuse_terms(c);
    }
    if (val_has(c->v, "sharedCounters") && val_has(c->v, "devices")) {
        cause_invalid_str(c, "", "", "only one of `sharedCounters` or `devices` is allowed");
    }
}

const struct field_rule device_slice_fields[] = {
    {"spec.driver", ALWAYS, .check = check_csi_driver_name},
    {"spec.pool.name", REQUIRED, .check = check_pool_name},
    {"spec.pool.resourceSliceCount", ALWAYS, AT_LEAST(1, "must be greater than zero")},
    {"spec.pool.generation", AT_LEAST(0, "must be greater than or equal to zero")},
    {"spec.pool.name", IMMUTABLE},
    {"spec.driver", IMMUTABLE},
    {"spec.nodeName", IMMUTABLE},
    {"spec", ALWAYS, .check = check_slice_form},
    {"spec.devices", .check = check_device_count, .each = published_device, .key = "name"},
    {"spec.sharedCounters", .max_items = COUNTER_SETS_MAX, .each = counter_set, .key = "name"},
    {0},
};

void warn_device_slice(const struct check *c)
{
    const char *driver = val_str(c->v, "spec.driver");
    if (!str_eq(driver, str_lower(c->arena, driver))) {
        check_warn(c, "spec.driver",
                   "driver names should be lowercase; \"%s\" contains uppercase characters",
                   driver);
    }
}
