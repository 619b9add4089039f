/* status.c - the command `status`. Each server is asked for itself, so none can vouch for another. */
#include <stdio.h>

#include "api/kube/object/json.h"
#include "api/kube/object/timestamp.h"
#include "controllers/frame/meta.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"

#define BACKUP_AGE_MAX_S (25 * INT64_C(3600)) /* two scheduled ones are missing */
#define BACKUP_GRACE_S 3600                   /* for a backup that is under way */
#define BUCKET_LAG_MAX_S 60
#define BACKUP_FIX "look for \"scheduled backup\" in its log, which gives the cause"
#define EXPIRY_NOTICE_S (30 * PKI_DAY_S)
#define NODES_PATH "/api/v1/nodes"

static bool tree_is_unforced(const struct val *record)
{
    return val_int(record, "epoch") != 0 && !val_bool(record, "history.forced");
}

static const struct flag flags[] = {
    {"output", 'o', FLAG_STRING, "text", "text or json"},
    {0},
};

struct report {
    struct program *program;
    struct arena *arena;
    struct kube_client client;
    struct val *tree; /* what -o json prints */
    struct val *hosts, *faults;
    const char *serving_url; /* of a server with a leader; NULL: none */
    const struct val *record, *members;
    struct val *split; /* the epochs of the servers on the other side of a restore, by URL */
};

static void add_fault(struct report *r, const char *host, const char *what, const char *fix)
{
    struct val *fault = val_push(r->faults, val_new_map(r->arena));
    val_set_str(r->arena, fault, "host", host);
    val_set_str(r->arena, fault, "fault", what);
    val_set_str(r->arena, fault, "fix", fix);
}

static void set_time(struct report *r, struct val *map, const char *key, int64_t time_s)
{
    if (time_s != 0) {
        const char *text = timestamp_text(r->arena, time_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
        val_put(r->arena, map, key, val_new_str(r->arena, text));
    }
}

static const char *fix_for_silence(struct report *r, const char *name)
{
    return str_printf(
        r->arena,
        "run `pintle-kube up` there and read its log. If the host is gone, join a new "
        "one under its name, or run `pintle-kube remove %s`",
        name);
}

static void check_expiry(struct report *r, const char *name, int64_t until_s, const char *what,
                         const char *fix)
{
    if (until_s != 0 && until_s < pki_now_s() + EXPIRY_NOTICE_S) {
        add_fault(r, name, str_printf(r->arena, "%s expires within 30 days, or has expired", what),
                  fix);
    }
}

static void check_server(struct report *r, const struct val *server, const struct val *status)
{
    const char *name = val_str(server, "name");
    if (!val_bool(status, "hasLeader") && r->serving_url != NULL) {
        add_fault(r, name, "the server is cut off from the others",
                  "open TCP port 2380 between the servers");
    }
    if (val_has(status, "refusal")) {
        add_fault(r, name, val_str(status, "refusal"),
                  "delete objects, or raise --store-flag=--quota-backend-bytes");
    }
    if (val_bool(status, "outdated") && !val_bool(server, "enrolled")) {
        add_fault(r, name, "the server runs with earlier settings", "restart it");
    }
    int64_t last_s = val_int(status, "lastBackup");
    last_s = last_s > val_int(status, "backupsSince") ? last_s : val_int(status, "backupsSince");
    if (val_has(status, "backupsSince") && last_s < pki_now_s() - BACKUP_AGE_MAX_S) {
        add_fault(r, name, "the server has made no backup for a day", BACKUP_FIX);
    }
    int64_t due_s = val_int(status, "secondBackupDue");
    if (due_s != 0 && due_s < pki_now_s() - BACKUP_GRACE_S) {
        add_fault(r, name, "the server has missed two scheduled backups", BACKUP_FIX);
    }
    if (val_int(status, "bucketLagSeconds") > BUCKET_LAG_MAX_S) {
        add_fault(r, name, "the bucket lacks writes that are more than a minute old",
                  "look for \"bucket\" in its log; a first upload may just take that long");
    }
    check_expiry(r, name, val_int(status, "certificateExpiry"), "its certificate",
                 "restart the server");
    check_expiry(
        r, name, val_int(status, "authorityExpiry"), "the CA's certificate",
        "put a renewed one with the same key into authority/ca.crt, and restart the server");
}

static void add_server(struct report *r, const struct val *server, const struct val *status)
{
    struct arena *a = r->arena;
    const char *name = val_str(server, "name");
    const struct val *member = val_find(r->members, "id", val_str(server, "member"));
    const struct val *other = val_get(r->split, val_str(server, "url"));
    struct val *host = val_push(r->hosts, val_new_map(a));
    val_set_str(a, host, "name", name);
    val_set_str(a, host, "role", "server");
    val_set_str(a, host, "store",
                status == NULL                   ? "down"
                : !val_bool(status, "hasLeader") ? "no leader"
                : val_bool(status, "leads")      ? "leader"
                : val_bool(member, "learner")    ? "learner"
                                                 : "voter");
    val_carry(a, host, server, "url");
    val_carry(a, host, server, "version");
    set_time(r, host, "lastBackup", val_int(status, "lastBackup"));
    val_carry(r->arena, host, status, "bucketLagSeconds");
    set_time(r, host, "certificateExpiry", val_int(status, "certificateExpiry"));
    set_time(r, host, "authorityExpiry", val_int(status, "authorityExpiry"));
    if (val_bool(server, "leaving")) {
        add_fault(r, name, "the server is being removed",
                  "wait; it goes once the others have a majority without it");
    } else if (other != NULL) {
        val_set_str(a, host, "store", "split");
        add_fault(
            r, name,
            val_int(other, "") < val_int(r->record, "epoch")
                ? "the server still serves the cluster from before the restore"
                : "the server was restored while the others served, and is a cluster of its own",
            HISTORY_FIX);
    } else if (status == NULL) {
        add_fault(r, name, "the server does not answer", fix_for_silence(r, name));
    } else {
        check_server(r, server, status);
    }
}

/* Whether two servers with leaders disagree on a restore that does not bind the others. */
static bool is_split(const struct report *r, const struct val *status)
{
    const struct val *record = val_at(status, "record");
    int64_t ahead = val_int(record, "epoch") - val_int(r->record, "epoch");
    return val_bool(status, "hasLeader") && ahead != 0 &&
           (ahead > 0 ? r->serving_url != NULL && tree_is_unforced(record)
                      : tree_is_unforced(r->record));
}

/* Returns the answers by member. A server's copy of the record may name more servers. */
static struct val *ask_servers(struct report *r)
{
    struct program *p = r->program;
    struct arena *a = r->arena;
    struct val *answers = val_new_map(a);
    struct val *asked = val_new_list(a);
    const char *own_url = cluster_own_url(a, &p->host);
    for (const char *const *url = tree_record_urls(a, r->record, own_url); *url != NULL;) {
        if (val_contains(asked, *url)) {
            url++;
            continue;
        }
        val_push(asked, val_new_str(a, *url));
        struct val *status = cluster_status_of(&r->client, p->task, a, *url);
        const struct val *record = val_at(status, "record");
        if (is_split(r, status)) {
            val_put(a, r->split, *url, val_new_int(a, val_int(record, "epoch")));
            continue;
        }
        if (status != NULL && val_int(record, "epoch") >= val_int(r->record, "epoch")) {
            val_put(a, answers, val_str(status, "member"), status);
            r->serving_url = val_bool(status, "hasLeader") ? *url : r->serving_url;
            r->members = val_bool(status, "leads") || r->members == NULL ? val_at(status, "members")
                                                                         : r->members;
        }
        if (tree_record_is_newer(record, r->record)) {
            r->record = record;
            url = tree_record_urls(a, record, own_url);
        }
    }
    return answers;
}

static void add_servers(struct report *r)
{
    struct arena *a = r->arena;
    const struct val *answers = ask_servers(r);
    VAL_EACH (server, val_at(r->record, "servers")) {
        add_server(r, server, val_get(answers, val_str(server, "member")));
    }
    int64_t voters = 0;
    int64_t voters_up = 0;
    VAL_EACH (member, r->members) {
        const char *id = val_str(member, "id");
        voters += !val_bool(member, "learner");
        voters_up += !val_bool(member, "learner") && val_bool(val_get(answers, id), "hasLeader");
        if (val_find(val_at(r->record, "servers"), "member", id) == NULL) {
            add_fault(
                r, val_str(member, "name"),
                str_printf(a, "the member at %s has not reported", val_str(member, "peerURL")),
                "start it, or upgrade it if it runs an earlier release");
        }
    }
    if (voters == 2) {
        add_fault(r, "", "the cluster has two voters, and stops when either fails",
                  "add a third server with `pintle-kube invite --server`");
    }
    val_set_bool(a, r->tree, "quorum", r->serving_url != NULL);
    val_set_int(a, r->tree, "voters", voters);
    val_set_int(a, r->tree, "votersUp", voters_up);
    if (r->serving_url == NULL) {
        add_fault(r, "", "the cluster has no quorum",
                  "start most of the servers, or repair the network between them. Only if they are "
                  "gone for good, run `pintle-kube restore` on a survivor, or `pintle-kube restore "
                  "FILE` on any host");
    }
}

static void check_network(struct report *r, const struct val *node)
{
    STRINGS_EACH (type, STRINGS("PodNetworkProblem", "NetworkPolicyProblem")) {
        if (meta_condition_is(node, *type, "True")) {
            add_fault(r, meta_name(node), val_str(meta_condition(node, *type), "message"),
                      "see \"When it does not work\" in docs/kubernetes/network.md");
        }
    }
}

static void add_nodes(struct report *r)
{
    struct arena *a = r->arena;
    const struct api_reply nodes =
        kube_client_call(&r->client, r->program->task, a, "GET", NODES_PATH, NULL);
    if (nodes.fault != NULL) {
        add_fault(r, "", str_printf(a, "the nodes cannot be listed: %s", nodes.fault),
                  "read the servers' logs");
    }
    const struct dict servers = dict_of_elements(a, r->hosts, "name");
    VAL_EACH (node, val_at(nodes.object, "items")) {
        const char *name = meta_name(node);
        struct val *host = dict_get(&servers, slice_str(name));
        if (host == NULL) {
            host = val_push(r->hosts, val_new_map(a));
            val_set_str(a, host, "name", name);
            val_set_str(a, host, "role", "worker");
            val_set_str(a, host, "version", val_str(node, "status.nodeInfo.kubeletVersion"));
        }
        bool ready = meta_condition_is(node, "Ready", "True");
        val_set_str(a, host, "node", ready ? "Ready" : "NotReady");
        val_add_nonempty(
            a, host, "address",
            val_str(val_find(val_at(node, "status.addresses"), "type", "InternalIP"), "address"));
        check_network(r, node);
        if (!ready && !val_str_is(host, "store", "down") && !val_str_is(host, "store", "split")) {
            add_fault(r, name,
                      str_printf(a, "the node is not ready: %s",
                                 val_str(meta_condition(node, "Ready"), "message")),
                      str_printf(a,
                                 "run `pintle-kube up` there and read its log. If the host is "
                                 "gone, run `pintle-kube remove %s`",
                                 name));
        }
    }
}

/* Only this host can know these. */
static void check_own_node(struct report *r)
{
    struct program *p = r->program;
    struct arena *a = r->arena;
    const struct enrolment own = home_enrolment(a, p);
    if (own.name == NULL || !val_bool_or(home_flags(a, p), "node", true)) {
        return;
    }
    int64_t until_s = pki_validity_of_files(a, datadir_path(a, &p->host, DATADIR_KEY)).until_s;
    set_time(r, r->tree, "nodeCertificateExpiry", until_s);
    check_expiry(r, own.name, until_s, "the node's certificate",
                 "run `pintle-kube up --join` with a new token");
    if (r->serving_url != NULL && !val_has(val_find(r->hosts, "name", own.name), "node")) {
        add_fault(r, own.name, "this host has no Node",
                  "run `pintle-kube up` here and read its log");
    }
}

static const char *cell(const struct val *host, const char *key)
{
    const char *text = val_get_str(host, key);
    return text != NULL && text[0] != '\0' ? text : "-";
}

/* A node writes its own status, which must not steer the terminal. */
static const char *printable(struct arena *a, const char *text)
{
    char *copy = str_copy(a, text);
    for (char *c = copy; *c != '\0'; c++) {
        *c = *c >= ' ' && *c <= '~' ? *c : '?';
    }
    return copy;
}

static void print_text(const struct report *r)
{
    static const char *const columns[][2] = {{"name", "HOST"},
                                             {"role", "ROLE"},
                                             {"store", "STORE"},
                                             {"node", "NODE"},
                                             {"address", "ADDRESS"},
                                             {"version", "VERSION"},
                                             {"lastBackup", "LAST BACKUP"},
                                             {"certificateExpiry", "CERTIFICATE EXPIRES"}};
    struct val *rows = val_clone(r->arena, r->hosts);
    struct val *head = val_insert(rows, NULL, val_new_map(r->arena));
    int widths[ARRAY_LEN(columns)] = {0};
    for (size_t i = 0; i < ARRAY_LEN(columns); i++) {
        val_add(head, columns[i][0], val_new_str(r->arena, columns[i][1]));
        VAL_EACH (row, i + 1 < ARRAY_LEN(columns) ? rows : NULL) {
            int width = (int)strlen(cell(row, columns[i][0])) + 2;
            widths[i] = width > widths[i] ? width : widths[i];
        }
    }
    VAL_EACH (row, rows) {
        for (size_t i = 0; i < ARRAY_LEN(columns); i++) {
            printf("%-*s", widths[i], printable(r->arena, cell(row, columns[i][0])));
        }
        printf("\n");
    }
    if (val_int(r->tree, "voters") > 0) { /* only a server that answers knows them */
        printf("\nVoters up: %d of %d", (int)val_int(r->tree, "votersUp"),
               (int)val_int(r->tree, "voters"));
    }
    printf("\nBuilt in:");
    VAL_EACH (feature, val_at(r->record, "features")) {
        printf(" %s", val_str(feature, ""));
    }
    printf("\n");
    VAL_EACH (fault, r->faults) {
        const char *host = val_str(fault, "host");
        printf("\nFault: %s%s%s\n  Fix: %s.\n", host, host[0] != '\0' ? ": " : "",
               printable(r->arena, val_str(fault, "fault")), val_str(fault, "fix"));
    }
    printf("%s", r->faults->len == 0 ? "No faults.\n" : "");
}

static void run_status(struct program *p)
{
    struct arena *a = p->arena;
    const char *format = flag_text(p->flags, "output");
    options_check(!str_in(format, STRINGS("text", "json")) ? "--output must be text or json"
                                                           : NULL);
    struct report r = {.program = p, .arena = a, .tree = val_new_map(a), .split = val_new_map(a)};
    options_check(cluster_connect(p->arena, &p->host, &r.client));
    r.record = home_record(a, p);
    options_check(r.record == NULL ? "this host has no record of its cluster yet: start its server"
                                   : NULL);
    r.hosts = val_add(r.tree, "hosts", val_new_list(a));
    r.faults = val_add(r.tree, "faults", val_new_list(a));
    add_servers(&r);
    if (r.serving_url != NULL) {
        r.client.config.server = r.serving_url;
        add_nodes(&r);
    }
    check_own_node(&r);
    val_carry(a, r.tree, r.record, "id");
    val_carry(a, r.tree, r.record, "features");
    if (str_eq(format, "json")) {
        struct bytes text = {0};
        kube_json_indent(&text, kube_json_encode(a, r.tree, NULL), 0);
        printf("%s\n", str_take_bytes(a, &text));
    } else {
        print_text(&r);
    }
    p->exit_status = r.faults->len > 0;
    kube_client_deinit(&r.client);
}

static const struct option_group own_options = {.flags = flags};
static const struct option_group *const groups[] = {&own_options, &home_options, NULL};

const struct kube_command status_command = {
    .name = "status",
    .summary = "Show hosts, quorum, backups and each fault with its fix. A fault gives status 1.",
    .options = groups,
    .run = run_status,
    .brief = true,
};
