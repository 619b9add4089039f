/* requested.c - see requested.h. Each step changes a copy of the record, which replaces the
 * original only if no step refuses. */
#include "cluster/record/requested.h"

#include <stdlib.h>

#include "api/kube/object/names.h"
#include "api/kube/schema/release.h"
#include "cluster/record/endpoint.h"
#include "cluster/record/ranges.h"

#define RETENTION_UNITS_MAX 3650 /* days or hours */

struct cluster_record *requested_seed(struct arena *a, const struct requested_settings *requested,
                                      struct record_seed seed)
{
    struct cluster_record *record = xarena_calloc(a, 1, sizeof(*record));
    ASSERT(shape_decode(a, record_shape, NULL, record));
    record->id = seed.id;
    record->founded_s = seed.now_s;
    record->founded_minor = seed.is_new ? KUBE_MINOR : 0;
    record->loops_follow_cores = true;
    record->backup_retention = seed.is_new && seed.under_up ? RECORD_BACKUP_RETENTION : "";
    const char *on = !seed.is_new || !requested->has_nodes ? "kube-dns"
                     : seed.under_up                       ? RECORD_FEATURES
                                                           : RECORD_BUILT_INS;
    record_switch(a, record, str_split(a, on, ','), NULL);
    if (seed.is_new) {
        record_switch(a, record, STRINGS(RECORD_COMPRESSION), NULL);
    }
    if (seed.is_new && seed.schedules_backups) {
        record_switch(a, record, STRINGS(RECORD_LOG_ARCHIVE), NULL);
    }
    return record;
}

struct setting {
    const char *flag, *given, *preset;
    const char *harm; /* what a change would break, for the refusal */
};

static const char *merge(struct arena *a, const struct requested_settings *requested,
                         struct setting setting, const char **kept)
{
    bool is_new = (*kept)[0] == '\0';
    const char *asked = str_or(setting.given, is_new ? setting.preset : *kept);
    if (!is_new && !str_eq(*kept, asked) && !ranges_cover(a, asked, *kept) &&
        !requested->replaces) {
        return str_printf(a,
                          "--%s is %s, but the cluster has %s. Leave the flag out. To change it, "
                          "add --change-cluster: %s.",
                          setting.flag, str_quote(a, asked), *kept, setting.harm);
    }
    if (asked[0] == '\0') {
        return str_printf(a, "--%s must not be empty", setting.flag);
    }
    *kept = asked;
    return NULL;
}

static const char *check_families(struct arena *a, const struct cluster_record *record)
{
    const char *services = str_trim(a, str_split(a, record->service_ranges, ',')[0]);
    const char *family = ip_family_of(record->pod_ranges); /* "" if there are two ranges */
    return family[0] == '\0' || str_in(ip_family_of(services), STRINGS(family, ""))
               ? NULL
               : str_printf(a,
                            "pods with only %s addresses could not reach the Services in %s. Give "
                            "--cluster-cidr and --service-cluster-ip-range the same IP families.",
                            family, services);
}

/* Only a change of the ranges is validated. A cluster may be older than its record, and has to go
 * on working with the ranges that it has. */
static const char *merge_ranges(struct arena *a, const struct requested_settings *requested,
                                struct cluster_record *record)
{
    const struct cluster_record before = *record;
    const struct setting services = {"service-cluster-ip-range", requested->service_ranges,
                                     RECORD_SERVICE_RANGE,
                                     "Services keep their addresses until they are created again"};
    const struct setting pods = {"cluster-cidr", requested->pod_ranges, RECORD_POD_RANGE,
                                 "each Node then has to be deleted and its host restarted"};
    const char *refusal = merge(a, requested, services, &record->service_ranges);
    if (refusal == NULL && requested->has_nodes) {
        refusal = merge(a, requested, pods, &record->pod_ranges);
    }
    bool changes_services = !str_eq(before.service_ranges, record->service_ranges);
    if (refusal != NULL || (!changes_services && str_eq(before.pod_ranges, record->pod_ranges))) {
        return refusal;
    }
    if (before.service_ranges[0] != '\0') {
        record->service_ranges_changed |= changes_services;
        struct cluster_record known = before;
        known.pod_ranges = before.pod_ranges[0] != '\0' ? before.pod_ranges : record->pod_ranges;
        refusal = ranges_check_change(a, &known, record, NULL);
    }
    return str_or(refusal, check_families(a, record));
}

static const char *merge_domain(struct arena *a, const struct requested_settings *requested,
                                struct cluster_record *record)
{
    if (requested->domain != NULL && !name_is_valid(NAME_DNS_SUBDOMAIN, requested->domain)) {
        return "--cluster-domain must be a DNS name in lower case, without a final dot";
    }
    const struct setting domain = {"cluster-domain", requested->domain, RECORD_DOMAIN,
                                   "all pods then have to be restarted"};
    return merge(a, requested, domain, &record->domain);
}

static const char *merge_names(struct arena *a, const struct requested_settings *requested,
                               struct cluster_record *record)
{
    bool replaces =
        (requested->replaces && requested->names != NULL) || str_in("tls-san", requested->unset);
    const char *names = replaces ? "" : record->names;
    STRINGS_EACH (name, requested->names) {
        const char *lower = str_lower(a, str_trim(a, *name));
        if (!ip_parse(slice_str(lower), &(struct ip){0}) &&
            !name_is_valid(lower[0] == '*' ? NAME_DNS_WILDCARD : NAME_DNS_SUBDOMAIN, lower)) {
            return str_printf(a, "--tls-san: %s is no DNS name or IP address", str_quote(a, *name));
        }
        if (!str_in(lower, str_split(a, names, ','))) {
            names = str_printf(a, "%s%s%s", names, names[0] != '\0' ? "," : "", lower);
        }
    }
    record->names = names;
    return NULL;
}

static const char *check_features(struct arena *a, const char *flag, const char *const *names)
{
    STRINGS_EACH (name, names) {
        if (!str_in(*name, str_split(a, RECORD_FEATURES, ','))) {
            return str_printf(a, "--%s: %s is none of " RECORD_FEATURES, flag, str_quote(a, *name));
        }
    }
    return NULL;
}

static const char *merge_features(struct arena *a, const struct requested_settings *requested,
                                  struct cluster_record *record)
{
    record_switch(a, record, requested->enable, requested->disable);
    return str_or(check_features(a, "enable", requested->enable),
                  check_features(a, "disable", requested->disable));
}

static const char *check_unset(struct arena *a, const struct requested_settings *requested)
{
    STRINGS_EACH (name, STRINGS("service-cluster-ip-range", "cluster-cidr", "cluster-domain",
                                "enable", "disable", "backup-retention")) {
        if (str_in(*name, requested->unset)) {
            return str_printf(a, "--unset: the cluster keeps what --%s has set; give another value",
                              *name);
        }
    }
    return NULL;
}

/* Minutes are refused, because someone who wrote "6m" for six months would lose nearly all
 * backups. */
const char *requested_apply_retention(struct arena *a, const struct requested_settings *requested,
                                      const char **retention)
{
    const char *text = requested->backup_retention;
    if (text == NULL) {
        return NULL;
    }
    const char *unit = text + strspn(text, "0123456789");
    long count = strtol(text, NULL, 10);
    if (!str_eq(text, "0") &&
        (unit == text || !str_in(unit, STRINGS("d", "h")) || count > RETENTION_UNITS_MAX)) {
        return str_printf(a, "--backup-retention: %s is not 0 to %d days or hours, as in 7d or 36h",
                          str_quote(a, text), RETENTION_UNITS_MAX);
    }
    *retention = count > 0 ? str_printf(a, "%ld%s", count, unit) : "";
    return NULL;
}

/* Releases before 0.8 did not note that the log was disabled. But they gave a new cluster the log
 * together with `volume-undo` and a retention, so either of those shows that it was. */
bool requested_implies_log(const struct cluster_record *record)
{
    return !record_has(record, RECORD_LOG_ARCHIVE) && !record->declines_log_archive &&
           !record_has(record, "volume-undo") && record->backup_retention[0] == '\0';
}

bool requested_archive_log(const struct requested_settings *requested,
                           const struct cluster_record *copy, bool founds_cluster, bool under_up)
{
    bool was_on = copy == NULL ? founds_cluster || under_up
                               : record_has(copy, RECORD_LOG_ARCHIVE) ||
                                     (under_up && requested_implies_log(copy));
    return (was_on || str_in(RECORD_LOG_ARCHIVE, requested->enable)) &&
           !str_in(RECORD_LOG_ARCHIVE, requested->disable);
}

bool requested_compression(bool by_record, const char *const *store_flags)
{
    static const char name[] = "compress-values";
    bool compresses = by_record;
    STRINGS_EACH (word, store_flags) {
        const char *flag = *word + strspn(*word, "-");
        if (flag != *word && str_starts(flag, name)) {
            compresses = str_in(flag + strlen(name),
                                STRINGS("", "=1", "=t", "=T", "=true", "=True", "=TRUE"));
        }
    }
    return compresses;
}

const char *requested_apply(struct arena *a, const struct requested_settings *requested,
                            struct cluster_record *record)
{
    struct cluster_record next = *record;
    const char *refusal = check_unset(a, requested);
    if (refusal != NULL) {
        return refusal;
    }
    refusal = merge_ranges(a, requested, &next);
    if (refusal != NULL) {
        return refusal;
    }
    refusal = merge_domain(a, requested, &next);
    if (refusal != NULL) {
        return refusal;
    }
    refusal = merge_names(a, requested, &next);
    if (refusal != NULL) {
        return refusal;
    }
    const char *endpoint = str_in("endpoint", requested->unset) ? "" : requested->endpoint;
    refusal = endpoint_apply(a, &next, endpoint, requested->secure_port);
    if (refusal != NULL) {
        return refusal;
    }
    refusal = merge_features(a, requested, &next);
    if (refusal != NULL) {
        return refusal;
    }
    refusal = requested_apply_retention(a, requested, &next.backup_retention);
    if (refusal == NULL) {
        *record = next;
    }
    return refusal;
}
