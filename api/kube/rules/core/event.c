/* event.c - Events. One with an eventTime comes from a newer client, and more is asked of it. */
#include "api/kube/object/meta.h"
#include "api/kube/rules/core/core.h"

#define WORD_BYTES_MAX 128u
#define NOTE_BYTES_MAX 1024u

static void check_length(const struct check *c, const char *path, size_t max)
{
    if (val_slice(c->v, path).len > max) {
        cause_invalid_str(c, path, "", "can have at most %zu characters", max);
    }
}

void check_event(const struct check *c)
{
    const char *own = meta_namespace(c->v);
    const char *involved = val_str(c->v, "involvedObject.namespace");
    bool modern = val_has(c->v, "eventTime");
    bool placed = involved[0] != '\0'
                      ? modern || str_eq(own, involved)
                      : str_eq(own, "default") || (modern && str_eq(own, "kube-system"));
    check_that(c, "involvedObject.namespace", placed, "does not match event.namespace");
    if (!modern) {
        return;
    }
    bool core = c->change->resource->group[0] == '\0';
    const struct check *reporter =
        CHECK_AS(c, "reportingComponent", core ? "reportingComponent" : "reportingController");
    check_required(reporter, "");
    check_name(reporter, "", NAME_QUALIFIED);
    STRINGS_EACH (field, STRINGS("reportingInstance", "action", "reason")) {
        check_required(c, *field);
        check_length(c, *field, WORD_BYTES_MAX);
    }
    check_length(c, "message", NOTE_BYTES_MAX);
}
