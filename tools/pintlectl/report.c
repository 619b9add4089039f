/* report.c - the command `report`: what the members answer, and the files of this host. */
#include "tools/lib/report/report.h"

#include <curl/curl.h>
#include <signal.h>
#include <stdlib.h>

#include "base/string_list.h"
#include "base/version.h"
#include "tools/lib/report/collect.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/dashboard_ask.h"
#include "tools/pintlectl/failure_texts.h"
#include "tools/pintlectl/local_member.h"

#define TARGETS_MAX 16U /* further endpoints are not asked */

extern const struct flag flag_table[]; /* the server's */

struct survey {
    struct ctl *ctl;
    struct report *report;
    const char *targets[TARGETS_MAX + 1];
    size_t n_targets;
    /* The first target's listener for metrics, which is tried if its client port fails. May be
     * NULL. */
    const char *metrics_url;
    bool has_members, is_full;
};

/* Adds an endpoint to those that are asked. As in the dashboard, it uses TLS if its own scheme or
 * the first given endpoint does, so that no password goes out in the clear. */
static void add_target(struct survey *s, const char *endpoint)
{
    const struct conn_options *o = &s->ctl->options;
    bool is_secure = str_starts(endpoint, "https:") || str_starts(endpoint, "unixs:");
    char *target = conn_target(is_secure ? endpoint : o->endpoints[0], endpoint, o->client.secure);
    if (!str_in(target, s->targets)) {
        s->is_full = s->n_targets == TARGETS_MAX;
        if (!s->is_full) {
            s->targets[s->n_targets++] = str_copy(s->ctl->arena, target);
        }
    }
    free(target);
}

static bool add_answer(struct survey *s, struct asker *asker, enum question question,
                       const char *name, const char *about)
{
    struct answer answer = {0};
    struct failure f = {0};
    bool is_answered = asker_ask(asker, question, &answer, &f);
    if (is_answered) {
        report_add_json(s->report, name, about, bytes_slice(&answer.json));
    } else {
        report_miss_by(s->report, about, f.context ? "timeout" : f.text);
    }
    for (size_t at = 0; at < answer.urls.len;) {
        const char *url = (const char *)answer.urls.data + at;
        add_target(s, url);
        at += strlen(url) + 1;
    }
    answer_deinit(&answer);
    return is_answered;
}

static void ask_target(struct survey *s, size_t i)
{
    struct arena *a = s->ctl->arena;
    const char *shown = report_shown(s->report, s->targets[i]);
    uint64_t timeout_ns = (uint64_t)flag_number(&s->ctl->flags, OPT_COMMAND_TIMEOUT);
    struct asker *asker = asker_create(&s->ctl->options, s->targets[i], timeout_ns);
    if (add_answer(s, asker, ASK_STATUS, str_printf(a, "status-%zu.json", i + 1),
                   str_printf(a, "the status of %s", shown)) &&
        !s->has_members) {
        s->has_members = add_answer(s, asker, ASK_MEMBERS, "members.json",
                                    str_printf(a, "the member list of %s", shown));
    }
    const char *about = str_printf(a, "the metrics and the release of %s", shown);
    struct bytes page = {0};
    struct failure f = {0};
    bool has_metrics = asker_get_metrics(asker, &page, &f);
    if (!has_metrics && i == 0 && s->metrics_url != NULL) {
        asker_destroy(&asker);
        asker = asker_create(&s->ctl->options, s->metrics_url, timeout_ns);
        bytes_reset(&page);
        has_metrics = asker_get_metrics(asker, &page, &f);
    }
    if (has_metrics) {
        report_add_metrics(s->report, str_printf(a, "metrics-%zu.txt", i + 1), about,
                           bytes_slice(&page));
    } else {
        report_miss_by(s->report, about, f.text);
    }
    bytes_deinit(&page);
    asker_destroy(&asker);
}

/* If the user has named no endpoints, points `ctl` at this host's member, and uses its TLS files
 * where the flags give none. Returns the URL of its listener for metrics, or NULL. */
static const char *aim_at_local_member(struct ctl *ctl, const char *const *settings_files)
{
    if (flag(&ctl->flags, OPT_ENDPOINTS)->changed ||
        flag(&ctl->flags, OPT_DISCOVERY_SRV)->changed) {
        return NULL;
    }
    const struct local_member m = local_member_find(ctl->arena, settings_files);
    struct client_tls *tls = &ctl->options.client.tls;
    if (m.endpoint != NULL && !(ctl->uses_host && str_eq(m.endpoint, ctl->host.endpoints[0]))) {
        /* These settings are not those of the member that `pintle up` made, so drop that member's
         * TLS files and its stored login. */
        *tls = ctl->uses_host ? m.tls : *tls;
        if (ctl->options.user == ctl->host.member.user) {
            ctl->options.user = ctl->options.password = NULL;
        }
        ctl->options.endpoints = string_list_with(ctl->arena, NULL, m.endpoint);
        ctl->options.n_endpoints = 1;
        tls->context = NULL; /* the files may change */
        tls->detour = m.tls.detour;
        tls->ca_file = str_or(tls->ca_file, m.tls.ca_file);
        tls->cert_file = str_or(tls->cert_file, m.tls.cert_file);
        tls->key_file = str_or(tls->key_file, m.tls.key_file);
    }
    return m.metrics_url;
}

static void ask_members(struct ctl *ctl, struct report *r, const char *const *settings_files)
{
    struct survey s = {
        .ctl = ctl, .report = r, .metrics_url = aim_at_local_member(ctl, settings_files)};
    (void)signal(SIGPIPE, SIG_IGN); /* libcurl may write to a member that has gone */
    ASSERT(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK);
    for (size_t i = 0; i < ctl->options.n_endpoints; i++) {
        add_target(&s, ctl->options.endpoints[i]);
    }
    for (size_t i = 0; i < s.n_targets; i++) {
        ask_target(&s, i);
    }
    if (s.is_full) {
        report_miss(r, "further endpoints", "there are too many");
    }
}

/* If no flag says where the member's files are, they are taken to be those of `pintle up`, or else
 * those of the packaged service. */
static void collect_all(struct ctl *ctl, struct report *r)
{
    const char *data_dir = flag_text(&ctl->flags, OPT_MEMBER_DATA_DIR);
    const struct collect_places given = {
        .data_dir = data_dir[0] != '\0' ? data_dir : NULL,
        .settings_files = flag(&ctl->flags, OPT_SETTINGS_FILE)->list,
        .log_files = flag(&ctl->flags, OPT_LOG_FILE)->list,
        .units = flag(&ctl->flags, OPT_UNIT)->list,
    };
    struct collect_places packaged = {.default_data_dir = "/var/lib/pintle",
                                      .settings_files = STRINGS(LOCAL_MEMBER_SETTINGS_FILE),
                                      .units = STRINGS("pintle.service")};
    const struct local_host host = local_host_find(ctl->arena);
    if (host.settings_files != NULL) {
        packaged.settings_files = host.settings_files;
        packaged.units = host.is_system ? packaged.units : NULL;
    }
    bool is_given = given.data_dir != NULL || string_list_count(given.settings_files) > 0 ||
                    string_list_count(given.log_files) > 0 || string_list_count(given.units) > 0;
    const struct collect_places *places = is_given ? &given : &packaged;
    ask_members(ctl, r, places->settings_files);
    collect_host(r, places);
}

int report_run(struct ctl *ctl)
{
    ctl_configure(ctl);
    struct report r = {.arena = ctl->arena,
                       .program = "pintle",
                       .release = pintle_version,
                       .commit = pintle_commit,
                       .tables = (const struct flag *const[]){flag_table, NULL}};
    const char *error = report_begin(&r, ctl->n_args > 0 ? ctl->args[0] : NULL);
    if (error == NULL) {
        collect_all(ctl, &r);
        error = report_finish(&r);
    }
    if (error != NULL) {
        ctl_fail(EXIT_ERROR, "%s", error);
    }
    return 0;
}
