/* resources.c - resource names and amounts; requests and limits of containers and pods. */
#include "api/kube/rules/core/core.h"

static const char *const container_resources[] = {"cpu", "memory", "ephemeral-storage", NULL};
static const char *const counted_resources[] = {"pods",
                                                "resourcequotas",
                                                "services",
                                                "replicationcontrollers",
                                                "secrets",
                                                "configmaps",
                                                "persistentvolumeclaims",
                                                "services.nodeports",
                                                "services.loadbalancers",
                                                NULL};

static bool is_container_resource(const char *name)
{
    return str_in(name, container_resources) || resource_is_huge_pages(name);
}

bool core_is_quota_resource(const char *name)
{
    if (str_starts(name, "limits.")) {
        return str_in(name + strlen("limits."), container_resources);
    }
    if (str_starts(name, "requests.")) {
        return is_container_resource(name + strlen("requests.")) ||
               str_eq(name, "requests.storage");
    }
    return is_container_resource(name) || str_in(name, counted_resources);
}

bool core_can_overcommit(const char *name)
{
    return resource_is_native(name) && !resource_is_huge_pages(name);
}

bool core_check_resource_name(const struct check *c)
{
    const char *name = c->v->key;
    if (!check_text(c, "", val_key(c->v), NAME_QUALIFIED)) {
        return false;
    }
    bool known =
        core_is_quota_resource(name) || str_eq(name, "storage") || strchr(name, '/') != NULL;
    if (!known) {
        cause_invalid_str(c, "", name, "must be a standard resource type or fully qualified");
    }
    return known;
}

void core_check_container_resource_name(const struct check *c)
{
    const char *name = c->v->key;
    core_check_resource_name(c);
    if (strchr(name, '/') == NULL && !is_container_resource(name)) {
        cause_invalid_str(c, "", name, "must be a standard resource for containers");
    } else if (!resource_is_native(name) && !resource_is_extended(name)) {
        cause_invalid_str(c, "", name, "doesn't follow extended resource name standard");
    }
}

void check_container_resource_name(const struct check *c)
{
    struct val member = {0};
    val_borrow_key(&member, val_str(c->v, ""), val_slice(c->v, "").len);
    core_check_container_resource_name(CHECK_VALUE(c, "", &member));
}

static void check_pod_resource_name(const struct check *c)
{
    if (core_check_resource_name(c) && !resource_is_pod_level(c->name)) {
        cause_unsupported(CHECK_VALUE(c, "", val_new_str(c->arena, c->name)), "",
                          STRINGS("cpu", "hugepages-", "memory"));
    }
}

void core_check_amount(const struct check *c)
{
    check_nonnegative(c, "");
    if (str_in(c->name, counted_resources) || resource_is_extended(c->name)) {
        check_that(c, "", quantity_is_whole(quantity_of(c->v)), "must be an integer");
    }
}

void core_warn_fractional_bytes(const struct check *c)
{
    if (!quantity_is_whole(quantity_of(c->v))) {
        check_warn(c, "", "fractional byte value \"%s\" is invalid, must be an integer",
                   val_str(c->v, ""));
    }
}

/* Returns whether the resource is one of huge pages. */
static bool check_whole_pages(const struct check *c)
{
    if (!resource_is_huge_pages(c->name)) {
        return false;
    }
    struct quantity page = {0};
    bool has_size = quantity_parse(slice_str(strchr(c->name, '-') + 1), &page) == NULL &&
                    quantity_sign(page) > 0 && quantity_is_whole(page);
    if (!has_size || quantity_value(quantity_of(c->v)) % quantity_value(page) != 0) {
        cause_invalid(c, "", "%s is not positive integer multiple of %s", val_str(c->v, ""),
                      c->name);
    }
    return true;
}

static void check_request_fits(const struct check *c, const struct val *request,
                               const struct val *limit)
{
    bool may_be_less = core_can_overcommit(request->key);
    int order = quantity_cmp(quantity_of(request), quantity_of(limit));
    if (limit == NULL && !may_be_less) {
        cause_required(c, "limits", "Limit must be set for non overcommitable resources");
    } else if (limit != NULL && (order > 0 || (order < 0 && !may_be_less))) {
        cause_invalid_val(c, "requests", request, "must be %sequal to %s limit of %s",
                          may_be_less ? "less than or " : "", request->key, val_str(limit, ""));
    }
}

static void report_unknown_claim(const struct check *c, const struct dict *known)
{
    if (kube_causes_full(&c->change->causes)) {
        return;
    }
    struct val *names = val_new_list(c->arena);
    DICT_EACH (entry, known) {
        if (entry->key.len > 0) {
            val_push(names, val_new_slice(c->arena, entry->key));
        }
    }
    val_sort_strings(names);
    struct bytes detail = {0};
    bytes_printf(&detail, "must be one of the names in pod.spec.resourceClaims%s",
                 names->len == 0 ? " which is empty" : ": ");
    VAL_EACH (name, names) {
        bytes_printf(&detail, "%s%s", name->string, name->next != NULL ? ", " : "");
    }
    cause_add(c, "", CAUSE_NOT_FOUND, check_show(c->arena, c->v),
              str_take_bytes(c->arena, &detail));
}

/* A claim is used as a whole once, or by several different requests. */
static void check_claim_uses(const struct check *c)
{
    struct dict known = c->context != NULL ? pod_context_of(c)->claims : (struct dict){0};
    struct dict names = {.arena = c->arena};
    struct dict uses = {.arena = c->arena};
    CHECK_EACH (claim, c, "") {
        const struct check *name = CHECK_AS(claim, "name", "");
        struct slice text = val_slice(name->v, "");
        if (!check_required(name, "")) {
            continue;
        }
        if (!val_has(claim->v, "request") || dict_get(&uses, text) != NULL) {
            check_unique(name, "", &names);
            dict_add(&uses, text);
        } else {
            check_name(claim, "request", NAME_DNS_LABEL);
            const char *use =
                str_printf(c->arena, "%s/%s", val_str(name->v, ""), val_str(claim->v, "request"));
            check_unique(CHECK_VALUE(claim, "", val_new_str(c->arena, use)), "", &uses);
            dict_add(&names, text);
        }
        if (dict_get(&known, text) == NULL) {
            report_unknown_claim(name, &known);
        }
    }
}

static void check_requirements(const struct check *c, check_fn *check_resource_name)
{
    struct dict limits = dict_of_members(c->arena, val_get(c->v, "limits"));
    bool huge_pages = false;
    STRINGS_EACH (list, STRINGS("limits", "requests")) {
        CHECK_EACH (amount, c, *list) {
            check_resource_name(amount);
            core_check_amount(amount);
            if (str_eq(*list, "requests")) {
                check_request_fits(c, amount->v, dict_get(&limits, val_key(amount->v)));
            }
            huge_pages |= check_whole_pages(amount);
        }
    }
    if (huge_pages && check_count_set(c, STRINGS("limits.cpu", "limits.memory", "requests.cpu",
                                                 "requests.memory")) == 0) {
        cause_forbidden(c, "", "HugePages require cpu or memory");
    }
    check_optional(c, "claims", check_claim_uses);
}

void check_container_resources(const struct check *c)
{
    check_requirements(c, core_check_container_resource_name);
}

void core_check_overhead(const struct check *c)
{
    struct val *requirements = val_new_map(c->arena);
    val_add(requirements, "limits", val_clone(c->arena, c->v));
    check_container_resources(CHECK_VALUE(c, "", requirements));
}

static bool exceeds(const struct val *amount, const struct val *bound)
{
    return amount != NULL && bound != NULL &&
           quantity_cmp(quantity_of(amount), quantity_of(bound)) > 0;
}

static void check_covers_containers(const struct check *c, const char *list, const struct val *sums)
{
    struct dict needed = dict_of_members(c->arena, sums);
    CHECK_EACH (amount, c, list) {
        const struct val *sum = dict_get(&needed, val_key(amount->v));
        if (exceeds(sum, amount->v) &&
            (str_eq(list, "requests") || resource_is_huge_pages(amount->name))) {
            cause_invalid(amount, "",
                          "must be greater than or equal to aggregate container %s of %s", list,
                          val_str(sum, ""));
        }
    }
}

void core_check_pod_resources(const struct check *c)
{
    const struct val *pod = pod_context_of(c)->pod;
    if (val_str_is(pod, "spec.os.name", "windows")) {
        cause_forbidden(c, "", "may not be set for a windows pod");
        return;
    }
    check_absent(c, "claims", "claims may not be set for Resources at pod-level");
    check_requirements(c, check_pod_resource_name);
    check_covers_containers(c, "requests", pod_requests(c->arena, pod, POD_CONTAINERS_ONLY));
    check_covers_containers(c, "limits", pod_limits(c->arena, pod, POD_CONTAINERS_ONLY));
    struct dict bounds = dict_of_members(c->arena, val_get(c->v, "limits"));
    CHECK_EACH (container, CHECK_VALUE(c, "containers", val_at(pod, "spec.containers")), "") {
        CHECK_EACH (limit, CHECK_AS(container, "resources.limits", ""), "") {
            const struct val *bound = dict_get(&bounds, val_key(limit->v));
            if (exceeds(limit->v, bound)) {
                cause_invalid_val(limit, "limits", limit->v,
                                  "must be less than or equal to pod limits of %s",
                                  val_str(bound, ""));
            }
        }
    }
}
