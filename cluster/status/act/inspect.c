/* inspect.c - see inspect.h. This file reads the host's own files and probes the servers. */
#include "cluster/status/act/inspect.h"

#include "api/kube/object/val.h"
#include "api/tls/pki.h"
#include "base/string_list.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/damage.h"
#include "cluster/settings/act/shared.h"
#include "cluster/system/scheduled_backups.h"
#include "cluster/up/act/flags_file.h"
#include "cluster/up/act/up.h"

#define STORE_PORT_DEFAULT 2379
#define SECRETS_MS 10000u /* after this, the Secrets count as not checked */
/* No Secret has this label, so the server has to decrypt each Secret but sends none. */
#define SECRETS_PATH "/api/v1/secrets?labelSelector=pintle.status%2Fmatches-nothing"

static void note_unchecked(struct inspection *in, const char *subject, const char *place,
                           const char *why)
{
    const char *text = str_printf(in->arena, "%s at %s: %s", subject, place, why);
    in->facts->unchecked = string_list_with(in->arena, in->facts->unchecked, text);
}

struct api_reply inspect_get(struct inspection *in, const char *path)
{
    const struct api_reply reply =
        kube_client_call(&in->client, in->host->task, in->arena, "GET", path, NULL);
    bool is_expected = reply.code == 404 || (reply.code == 403 && !in->facts->own.state->has_keys);
    if (reply.error != NULL && !is_expected) {
        note_unchecked(in, "the objects", path, reply.error);
    }
    return reply;
}

static void probe(void *arg, struct task *task, size_t index)
{
    struct inspection *in = arg;
    struct cluster_facts *facts = in->facts;
    facts->checks[index].asked_s = pki_now_s();
    facts->probes[index] = cluster_probe(&in->client, task, in->arena, facts->probes[index].url);
    facts->checks[index].answered_s = pki_now_s();
}

/* Asks a server again that has reported a leader. A server needs a moment to notice that its leader
 * is gone. The wait for a silent server has taken that long, so the second answer is more
 * reliable. */
static void probe_again(void *arg, struct task *task, size_t index)
{
    struct inspection *in = arg;
    const struct server_report *report = in->facts->probes[index].report;
    if (report != NULL && report->has_leader) {
        probe(in, task, index);
    }
}

static struct fetch_result get_text(struct inspection *in, struct task *task, const char *url,
                                    const char *path, uint64_t timeout_ms)
{
    const struct fetch_request request = {.url = str_printf(in->arena, "%s%s", url, path),
                                          .timeout_ms = timeout_ms};
    return fetch_wait(task, in->client.own, &request, in->arena);
}

/* Returns the URL of the store's peer port on the server whose API is at `url`. It comes from any
 * report's list of members. Failing that, the server is assumed to use the same port as this
 * host. */
static const char *peer_url_of(const struct inspection *in, const char *url)
{
    struct arena *a = in->arena;
    const struct cluster_facts *facts = in->facts;
    const struct host_state *state = facts->own.state;
    const struct server_entry *own = record_server(state->record, state->identity.name);
    if (own != NULL && own->url[0] != '\0' && str_eq(url, str_or(facts->own.url, ""))) {
        /* This host's own URL may be a loopback one, where the peer port does not listen. */
        url = facts->own.new_address != NULL ? cluster_url_of(a, facts->own.new_address, 0)
                                             : own->url;
    }
    for (size_t i = 0; i < facts->n_probes; i++) {
        const struct server_report *report = facts->probes[i].report;
        for (size_t m = 0; report != NULL && m < report->n_members; m++) {
            const struct server_entry *entry =
                record_server_of(&report->record, report->members[m].id);
            if (entry != NULL && str_eq(entry->url, url)) {
                return report->members[m].peer_url;
            }
        }
    }
    int64_t port = 0;
    if (!str_to_int(val_str(in->flags, "store-port"), &port) || port <= 0 || port >= UINT16_MAX) {
        port = STORE_PORT_DEFAULT;
    }
    return cluster_url_of(a, cluster_host_of(a, url), port + 1);
}

/* Whether the server's store member is running. A server opens its API port only once it has had a
 * quorum, but its peer port at once. That port has a certificate of the store's CA, which this
 * client does not trust. So a failed TLS handshake shows that something listens there. */
static bool store_listens(struct inspection *in, struct task *task, const char *url)
{
    return get_text(in, task, peer_url_of(in, url), "/version", CALL_GET_MS).err == ERR_AUTH_FAILED;
}

/* Asks /readyz, which names a failing check in a line "[-]NAME failed". The reason is on the
 * check's own page, which only administrators can read. */
static void check_readiness(struct inspection *in, struct task *task, const char *url,
                            struct server_checks *checks)
{
    struct arena *a = in->arena;
    const struct fetch_result page = get_text(in, task, url, "/readyz", KUBE_CLIENT_CALL_MS);
    if (page.err == ERR_DEADLINE) {
        checks->failing = "readyz";
        checks->failing_reason = "it gives no answer, so the cause is unknown";
    } else if (page.err != OK) {
        note_unchecked(in, "the readiness of the server", url, page.error);
    }
    const char *mark = page.err == OK ? strstr(str_of_slice(a, page.body), "[-]") : NULL;
    checks->controllers_stall = mark != NULL && strstr(mark, "[-]controllers failed") != NULL;
    if (mark == NULL || page.status != 500) {
        return;
    }
    mark += strlen("[-]");
    checks->failing = str_of_slice(a, slice_of(mark, strcspn(mark, " \n")));
    struct fetch_result one =
        get_text(in, task, url, str_printf(a, "/readyz/%s", checks->failing), CALL_GET_MS);
    if (one.err == OK && str_skip(&one.body, "internal server error: ")) {
        checks->failing_reason = str_trim(a, str_of_slice(a, one.body));
    }
}

static void check_secrets(struct inspection *in, struct task *task, const char *url,
                          struct server_checks *checks)
{
    const struct kube_call call = {.path = SECRETS_PATH, .timeout_ms = SECRETS_MS};
    struct val *answer = NULL;
    /* Concurrent tasks share this client. That is safe, because the call reads the field before
     * this task suspends. */
    in->client.config.server = url;
    int code = kube_client_wait(&in->client, task, &call, in->arena, &answer);
    if (code == 500 && val_str_is(answer, "reason", "StorageReadError")) {
        checks->secrets_error = val_str(answer, "message");
    } else if (code != 200) {
        note_unchecked(in, "the Secrets of the server", url,
                       str_or(val_get_str(answer, "message"), "it gives no answer"));
    }
}

static void check(void *arg, struct task *task, size_t index)
{
    struct inspection *in = arg;
    const struct server_probe *probe = &in->facts->probes[index];
    struct server_checks *checks = &in->facts->checks[index];
    if (probe_may_await_quorum(probe)) {
        checks->store_listens = store_listens(in, task, probe->url);
    } else if (probe->report != NULL && probe->report->has_leader) {
        check_readiness(in, task, probe->url, checks);
        if (in->facts->own.state->has_keys && !str_starts(str_or(checks->failing, ""), "etcd")) {
            check_secrets(in, task, probe->url, checks);
        }
    }
}

static void ask_servers(struct inspection *in)
{
    struct cluster_facts *facts = in->facts;
    for (size_t first = SIZE_MAX; first != facts->n_probes;) {
        first = facts->n_probes;
        STRINGS_EACH (url, diagnose_unasked(in->arena, facts)) {
            facts->probes[facts->n_probes++].url = *url;
        }
        survey_each(in->host, first, facts->n_probes, probe, in);
    }
    for (size_t i = 0; i < facts->n_probes; i++) {
        if (facts->probes[i].outcome == CALL_SILENT) {
            survey_each(in->host, 0, facts->n_probes, probe_again, in);
            break;
        }
    }
    const struct server_probe *serving = diagnose_serving(in->arena, facts);
    /* Name the serving server's history in the calls, since this host may not have followed a
     * restore yet, and the server would refuse its old history. */
    if (serving != NULL) {
        in->client.headers = cluster_headers(in->arena, &serving->report->record);
    }
    survey_each(in->host, 0, facts->n_probes, check, in);
    if (serving != NULL) {
        in->client.config.server = serving->url;
        inspect_dns(in, &serving->report->record);
        inspect_nodes(in, serving->report);
        inspect_services(in, &serving->report->record);
        inspect_apis(in);
    }
}

/* Runs the host checks here if this host's node should be reporting and is not. A node that is
 * stuck, for example waiting for its container runtime, cannot report the cause itself. */
static const struct findings *check_machine(struct arena *a, const struct host *host,
                                            const struct val *flags,
                                            const struct cluster_facts *facts)
{
    const struct host_state *state = facts->own.state;
    bool reports = false;
    for (size_t i = 0; i < facts->n_nodes; i++) {
        const struct node_facts *node = &facts->nodes[i];
        reports = reports || (str_eq(node->name, state->identity.name) &&
                              node->readiness != NODE_UNHEARD && !node_is_overdue(node));
    }
    if (reports || facts->nodes == NULL || !facts->own.runs || !state->runs_node) {
        return NULL;
    }
    /* The checks that are skipped find nothing that could keep a node from reporting. */
    const char *const *words =
        string_list_with(a, flags_file_node_words(a, flags),
                         "--skip-checks=modules,cni-plugins,cni-files,noexec,resolver");
    return up_check_host(a, host, words, NULL, &(const char *){NULL});
}

static const char *new_address(const struct inspection *in, const struct host_state *state)
{
    struct arena *a = in->arena;
    const struct server_entry *own = record_server(state->record, state->identity.name);
    if (!host_is_server(state) || own == NULL || own->url[0] == '\0') {
        return NULL;
    }
    STRINGS_EACH (address, STRINGS(val_str(in->flags, "advertise-address"),
                                   val_str(in->flags, "bind-address"),
                                   host_own_address(a, in->host, strchr(own->url, '[') != NULL))) {
        const char *url = endpoint_parse(a, *address, cluster_port_of(a, own->url));
        if (url != NULL) {
            return str_eq(url, own->url) ? NULL : *address;
        }
    }
    return NULL;
}

/* Checks this host's keys and certificates. While a server installs new keys, its files briefly do
 * not match each other. So damage counts only if it is found, no install is then in progress, and
 * it is found again. */
static struct key_damage find_damage(struct arena *a, const struct host *host,
                                     const struct host_state *state, const char **error)
{
    if (host_phase_of(state) != PHASE_SERVER) {
        return host_phase_of(state) == PHASE_WORKER ? damage_of_node(a, host, error)
                                                    : (struct key_damage){0};
    }
    const struct key_damage damage = damage_of_authority(a, host, error);
    return damage.kind == DAMAGE_NONE || datadir_has(a, host, SHARED_INSTALLING)
               ? (struct key_damage){0}
               : damage_of_authority(a, host, error);
}

static const char *damaged_record(struct arena *a, const struct host *host,
                                  const struct host_state *state)
{
    const char *error = NULL;
    (void)datadir_read(a, host, DATADIR_RECORD, &error);
    return state->unread[STATE_RECORD] != NULL && error == NULL
               ? datadir_path(a, host, DATADIR_RECORD)
               : NULL;
}

/* Without a usable copy of the record, only this host's own server can name the others. */
static void borrow_record(struct inspection *in, struct host_state *state)
{
    const char *url = in->facts->own.url;
    const struct server_report *report =
        state->unread[STATE_RECORD] != NULL && url != NULL
            ? cluster_probe(&in->client, in->host->task, in->arena, url).report
            : NULL;
    if (report != NULL && is_set(report->record.id)) {
        state->record = &report->record;
    }
}

const char *host_inspect(struct arena *a, const struct host *host, struct cluster_facts *facts)
{
    const struct disk_failure disk = inspect_disks(a, host, &facts->unchecked);
    struct host_state *state = xarena_calloc(a, 1, sizeof(*state));
    struct inspection in = {.arena = a, .host = host, .facts = facts};
    const char *error = host_state_salvage(a, host, state);
    if (error != NULL) {
        facts->own = (struct own_facts){.disk = disk, .state = state};
        return disk.kind == DISK_WORKS ? error : NULL;
    }
    state->unread[STATE_FLAGS] =
        str_or(state->unread[STATE_FLAGS], flags_file_load(a, host, &in.flags));
    const char **unread = &state->unread[STATE_OTHER];
    int64_t since_us = 0;
    facts->own = (struct own_facts){
        .disk = disk,
        .backups = scheduled_folder(a, host, in.flags),
        .data_dir_flag = datadir_flag(a, host),
        .state = state,
        .damaged_record = damaged_record(a, host, state),
        .runs = service_is_running(a, host, &since_us),
        .url = cluster_own_url(a, host),
        .new_address = new_address(&in, state),
        .urls = cluster_urls(a, host),
        .now_s = pki_now_s(),
        .node_expiry_s =
            pki_validity_of_files(a, datadir_path(a, host, DATADIR_KEY), unread).until_s,
        .health = host_self_check(a, host),
        .damage = find_damage(a, host, state, unread),
    };
    if (!diagnose_may_call(state)) {
        return NULL;
    }
    bool is_impaired = disk.kind != DISK_WORKS || host_unread_error(state) != NULL;
    error = cluster_connect(a, host, &in.client);
    if (error == NULL && state->record == NULL && !host_has_joined(state)) {
        error = "this host has no record of its cluster yet: start its server";
    }
    if (error == NULL) {
        borrow_record(&in, state);
        ask_servers(&in);
        facts->own.findings = is_impaired ? NULL : check_machine(a, host, in.flags, facts);
    }
    kube_client_deinit(&in.client);
    bool is_explained = is_impaired || state->unfinished != TASK_NONE ||
                        facts->own.damage.kind != DAMAGE_NONE ||
                        (state->record == NULL && host_has_joined(state) && !facts->own.runs);
    if (!is_explained && host_has_joined(state)) {
        /* A host that has joined has all the files that a call needs, so the error means that one
         * of them cannot be read. Report it as a fault. */
        *unread = error;
        return NULL;
    }
    /* If the diagnosis will name the cause, drop this less specific error. */
    return is_explained ? NULL : error;
}
