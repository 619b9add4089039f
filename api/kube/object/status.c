/* status.c - upstream's wording of failures, and their Status objects. */
#include "api/kube/object/status.h"

#include "api/kube/object/words.h"

static bool is_set(const char *s)
{
    return s != NULL && *s != '\0';
}

static const char *keep(struct arena *a, const char *s)
{
    return is_set(s) ? str_copy(a, s) : "";
}

bool kube_causes_full(const struct kube_causes *causes)
{
    return causes->n >= KUBE_CAUSES_MAX || causes->bytes >= KUBE_CAUSES_BYTES_MAX;
}

void kube_causes_add(struct arena *a, struct kube_causes *causes, const char *reason,
                     const char *field, const char *message)
{
    if (kube_causes_full(causes)) {
        return;
    }
    struct kube_cause *cause = xarena_alloc(a, sizeof(*cause));
    *cause = (struct kube_cause){
        .reason = keep(a, reason), .field = keep(a, field), .message = keep(a, message)};
    *(causes->last != NULL ? &causes->last->next : &causes->first) = cause;
    causes->last = cause;
    causes->n++;
    causes->bytes += strlen(cause->field) + strlen(cause->message);
}

const char *kube_causes_text(struct arena *a, const struct kube_causes *causes)
{
    struct val *lines = val_new_list(a);
    for (const struct kube_cause *cause = causes->first; cause != NULL; cause = cause->next) {
        words_addf(a, lines, "%s: %s", cause->field, cause->message);
    }
    return words_aggregate(a, lines);
}

struct kube_status *kube_fail(struct arena *a, int code, const char *reason, const char *fmt, ...)
{
    struct kube_status *s = xarena_calloc(a, 1, sizeof(*s));
    s->code = code;
    s->reason = keep(a, reason);
    STR_FORMAT_ARGUMENTS(s->message, a, fmt);
    return s;
}

struct kube_status *kube_status_about(struct arena *a, struct kube_status *s, const char *group,
                                      const char *kind, const char *name)
{
    s->group = keep(a, group);
    s->kind = keep(a, kind);
    s->name = keep(a, name);
    s->empty_details = true;
    return s;
}

struct kube_status *kube_bad_request(struct arena *a, const char *fmt, ...)
{
    const char *why = NULL;
    STR_FORMAT_ARGUMENTS(why, a, fmt);
    return kube_fail(a, 400, "BadRequest", "%s", why);
}

struct kube_status *kube_internal_error(struct arena *a, const char *fmt, ...)
{
    const char *why = NULL;
    STR_FORMAT_ARGUMENTS(why, a, fmt);
    struct kube_status *s = kube_fail(a, 500, "InternalError", "Internal error occurred: %s", why);
    kube_causes_add(a, &s->causes, "", "", why);
    return s;
}

struct kube_status *kube_no_such_path(struct arena *a)
{
    struct kube_status *s =
        kube_fail(a, 404, "NotFound", "the server could not find the requested resource");
    s->empty_details = true;
    return s;
}

const char *kube_qualified(struct arena *a, const char *name, const char *group)
{
    return is_set(group) ? str_printf(a, "%s.%s", name, group) : name;
}

/* deployments.apps "web" */
static const char *subject(struct arena *a, const char *group, const char *kind, const char *name)
{
    return str_printf(a, "%s %s", kube_qualified(a, kind, group), str_quote(a, name));
}

struct kube_status *kube_not_found(struct arena *a, const char *group, const char *plural,
                                   const char *name)
{
    struct kube_status *s =
        kube_fail(a, 404, "NotFound", "%s not found", subject(a, group, plural, name));
    return kube_status_about(a, s, group, plural, name);
}

struct kube_status *kube_already_exists(struct arena *a, const char *group, const char *plural,
                                        const char *name)
{
    struct kube_status *s =
        kube_fail(a, 409, "AlreadyExists", "%s already exists", subject(a, group, plural, name));
    return kube_status_about(a, s, group, plural, name);
}

struct kube_status *kube_conflict(struct arena *a, const char *group, const char *plural,
                                  const char *name, const char *fmt, ...)
{
    const char *why = NULL;
    STR_FORMAT_ARGUMENTS(why, a, fmt);
    struct kube_status *s = kube_fail(a, 409, "Conflict", "Operation cannot be fulfilled on %s: %s",
                                      subject(a, group, plural, name), why);
    return kube_status_about(a, s, group, plural, name);
}

struct kube_status *kube_forbidden(struct arena *a, const char *group, const char *plural,
                                   const char *name, const char *fmt, ...)
{
    const char *why = NULL;
    STR_FORMAT_ARGUMENTS(why, a, fmt);
    struct kube_status *s = kube_fail(a, 403, "Forbidden", "forbidden: %s", why);
    if (is_set(plural)) {
        const char *what =
            is_set(name) ? subject(a, group, plural, name) : kube_qualified(a, plural, group);
        s->message = str_printf(a, "%s is %s", what, s->message);
    }
    return kube_status_about(a, s, group, plural, name);
}

struct kube_status *kube_invalid(struct arena *a, const char *group, const char *kind,
                                 const char *name, const struct kube_causes *causes)
{
    if (causes->first == NULL) {
        return NULL;
    }
    struct kube_status *s = kube_fail(a, 422, "Invalid", "%s is invalid: %s",
                                      subject(a, group, kind, name), kube_causes_text(a, causes));
    s->causes = *causes;
    return kube_status_about(a, s, group, kind, name);
}

bool kube_status_is(const struct kube_status *s, const char *reason)
{
    return s != NULL && s->reason != NULL && str_eq(s->reason, reason);
}

static struct val *details_to_val(struct arena *a, const struct kube_status *s)
{
    struct val *details = val_new_map(a);
    val_add_nonempty(a, details, "name", s->name);
    val_add_nonempty(a, details, "group", s->group);
    val_add_nonempty(a, details, "kind", s->kind);
    val_add_nonempty(a, details, "uid", s->uid);
    for (const struct kube_cause *cause = s->causes.first; cause != NULL; cause = cause->next) {
        struct val *item = val_append_map(a, details, "causes");
        val_add_nonempty(a, item, "reason", cause->reason);
        val_add_nonempty(a, item, "message", cause->message);
        val_add_nonempty(a, item, "field", cause->field);
    }
    if (s->retry_after_s > 0) {
        val_set_int(a, details, "retryAfterSeconds", s->retry_after_s);
    }
    return details;
}

struct val *kube_status_to_val(struct arena *a, const struct kube_status *s)
{
    struct val *v = val_new_map(a);
    val_add_nonempty(a, v, "kind", "Status");
    val_add_nonempty(a, v, "apiVersion", "v1");
    val_add_nonempty(a, val_add(v, "metadata", val_new_map(a)), "continue", s->continue_token);
    val_add_nonempty(a, v, "status", s->code < 300 ? "Success" : "Failure");
    val_add_nonempty(a, v, "message", s->message);
    val_add_nonempty(a, v, "reason", s->reason);
    struct val *details = details_to_val(a, s);
    if (details->len > 0 || s->empty_details) {
        val_add(v, "details", details);
    }
    if (s->code != 0) {
        val_set_int(a, v, "code", s->code);
    }
    return v;
}
