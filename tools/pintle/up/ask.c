/* ask.c - see ask.h. */
#include "tools/pintle/up/ask.h"

#include <inttypes.h>
#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/client/detour.h"
#include "api/client/login.h"
#include "api/client/metrics_page.h"
#include "api/proto/insight.pb-c.h"
#include "base/clock.h"
#include "base/linked.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "base/thread.h"
#include "base/timestamp.h"
#include "base/url.h"
#include "recovery/diagnosis/facts.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/certificates.h"

#define CONNECT_MS 3000u
#define CALL_MS 8000u /* longer than a member waits for a proposal */
#define STATUS_MS 2000u
#define PAGE_MS 60000u /* the leader's page may share a thin link with a copy */
#define PAGE_SILENT_S 10
#define NO_INSIGHT "unknown service" /* begins etcd's answer to a call that only Pintle has */
#define CREDENTIALS_ADVICE                                                                         \
    "If the members refuse this host, give an administrator's --cacert, --cert and --key, or "     \
    "--user."
#define EXPIRED " expired" /* is in the error, whichever side has refused a certificate's dates */

/* Makes one call on a new connection. It uses no arena, so it may run on any thread. ERR_PERM means
 * that one side has refused the other's certificate. A login needs a quorum, so it is made only for
 * a call that was refused without it. */
static enum err call(const struct client_tls *tls, const struct admin *admin, const char *url,
                     const char *path, struct slice request, uint32_t timeout_ms,
                     struct bytes *reply, struct err_ctx *ec)
{
    struct client *client = NULL;
    struct client_status status;
    const struct client_options options = {.tls = *tls, .secure = true};
    enum err e = client_connect_ready(url, &options, CONNECT_MS, &client, ec);
    if (e == OK) {
        e = client_call(client, path, request, timeout_ms, &status, reply);
        if (e == OK && admin->password != NULL && client_needs_login(&status)) {
            if (client_log_in(client, str_or(admin->user, ""), admin->password, CALL_MS, ec) !=
                OK) {
                client_close(&client);
                return ERR_IO;
            }
            e = client_call(client, path, request, timeout_ms, &status, reply);
        }
        if (e != OK || status.code != CLIENT_CODE_OK) {
            e = err_set(ec, ERR_IO, "%s", e != OK ? err_text(e) : status.text);
        }
    }
    client_close(&client);
    return e;
}

static void *arena_allocate(void *arena, size_t size)
{
    return xarena_alloc(arena, size);
}

static void arena_keep(void *arena, void *memory)
{
    (void)arena;
    (void)memory;
}

static void *unpack(struct host *h, const ProtobufCMessageDescriptor *type,
                    const struct bytes *bytes)
{
    ProtobufCAllocator allocator = {arena_allocate, arena_keep, h->arena};
    return protobuf_c_message_unpack(type, &allocator, bytes->len, bytes->data);
}

enum err ask_call(struct host *h, const char *url, const char *method,
                  const ProtobufCMessage *request, const ProtobufCMessageDescriptor *type,
                  void *reply)
{
    /* Only these calls are known to change nothing. */
    if (!str_starts(method, "Insight/") && !str_ends(method, "List") && !str_ends(method, "Get") &&
        !str_ends(method, "Status")) {
        host_change(h, str_printf(h->arena, "change the cluster with %s", method));
    }
    size_t len = request != NULL ? protobuf_c_message_get_packed_size(request) : 0;
    uint8_t *packed = xarena_alloc(h->arena, len + 1);
    if (request != NULL) {
        protobuf_c_message_pack(request, packed);
    }
    const char *package = str_starts(method, "Insight/") ? "pintlepb" : "etcdserverpb";
    struct bytes bytes = {0};
    enum err e = call(&h->tls, &h->admin, url, str_printf(h->arena, "/%s.%s", package, method),
                      slice_of(packed, len), CALL_MS, &bytes, &h->ec);
    if (e == OK && type != NULL) {
        void *message = unpack(h, type, &bytes);
        memcpy(reply, &message, sizeof(message));
        e = message != NULL ? OK : err_set(&h->ec, ERR_CORRUPT, "the reply is malformed");
    }
    bytes_deinit(&bytes);
    return e;
}

/* --- asking several URLs in parallel --- */

struct question {
    const struct client_tls *tls;
    const struct admin *admin;
    const char *url;
    pthread_t thread;
    bool listens;
    enum err result;
    struct err_ctx why;
    struct bytes reply;
};

static void *ask_status(void *arg)
{
    struct question *q = arg;
    q->result = call(q->tls, q->admin, q->url, "/etcdserverpb.Maintenance/Status", slice_str(""),
                     STATUS_MS, &q->reply, &q->why);
    return NULL;
}

/* Checks only that a TCP connection is accepted. That also detects a member which is starting or
 * frozen, and so would not answer a call. */
static void *ask_tcp(void *arg)
{
    struct question *q = arg;
    struct client *client = NULL;
    const char *address = str_or(detour_target(q->tls->detour, q->url), url_address(q->url));
    q->listens = client_connect(address, CONNECT_MS, &client, &q->why) == OK;
    client_close(&client);
    return NULL;
}

/* A whole request spares the member the warning about a broken handshake. ERR_PERM means that the
 * port is open, and that the request has failed all the same. */
static void *ask_peer_port(void *arg)
{
    struct question *q = arg;
    char *url = xasprintf("%s/version", q->url);
    CURLcode code = metrics_page_get_once(q->tls, url, "", CONNECT_MS, &q->reply);
    free(url);
    bytes_deinit(&q->reply);
    if (code == CURLE_COULDNT_CONNECT || code == CURLE_OPERATION_TIMEDOUT ||
        code == CURLE_COULDNT_RESOLVE_HOST) {
        q->result = err_set(&q->why, ERR_IO, "%s", curl_easy_strerror(code));
    } else if (code != CURLE_OK && str_starts(q->url, "https:")) {
        q->result = err_set(&q->why, ERR_PERM, "%s", curl_easy_strerror(code));
    }
    return NULL;
}

static struct question *run_each(struct host *h, const struct client_tls *tls,
                                 const char *const *urls, void *(*ask)(void *))
{
    size_t n = string_list_count(urls);
    struct question *all = xarena_calloc(h->arena, n + 1, sizeof(*all));
    for (size_t i = 0; i < n; i++) {
        all[i] = (struct question){.tls = tls, .admin = &h->admin, .url = urls[i]};
        thread_start(&all[i].thread, "ask", ask, &all[i]);
    }
    for (size_t i = 0; i < n; i++) {
        pthread_join(all[i].thread, NULL);
    }
    return all;
}

const struct answer *ask_each(struct host *h, const char *const *urls)
{
    size_t n = string_list_count(urls);
    struct question *all = run_each(h, &h->tls, urls, ask_status);
    struct answer *answers = xarena_calloc(h->arena, n + 1, sizeof(*answers));
    for (size_t i = 0; i < n; i++) {
        const Etcdserverpb__StatusResponse *status =
            all[i].result == OK
                ? unpack(h, &etcdserverpb__status_response__descriptor, &all[i].reply)
                : NULL;
        answers[i] =
            (struct answer){.url = urls[i],
                            .is_refused = all[i].result == ERR_PERM,
                            .status = status != NULL && status->header != NULL ? status : NULL,
                            .error = all[i].why.text};
        bytes_deinit(&all[i].reply);
    }
    return answers;
}

const bool *ask_who_listens(struct host *h, const char *const *urls)
{
    size_t n = string_list_count(urls);
    const struct question *all = run_each(h, &h->tls, urls, ask_tcp);
    bool *listens = xarena_calloc(h->arena, n + 1, sizeof(*listens));
    for (size_t i = 0; i < n; i++) {
        listens[i] = all[i].listens;
    }
    return listens;
}

const struct answer *ask_peer_ports(struct host *h, const char *const *urls)
{
    ASSERT(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK); /* before the threads */
    /* The operator's certificate is the one that the member will show, so a refusal counts. One that
     * is issued here may only lack a name to which the operator has narrowed the port. */
    bool is_members_own = host_has_operators_tls(h);
    if (is_members_own) {
        h->peer_tls = certificates_for_peers(h);
    } else if (h->peer_tls.cert_file == NULL) {
        const struct authorities by_peer_ca = {.client = h->cas.peer};
        host_check(h, keys_issue_root(h->arena, &by_peer_ca, &h->peer_tls, &h->ec));
    }
    size_t n = string_list_count(urls);
    const struct question *all = run_each(h, &h->peer_tls, urls, ask_peer_port);
    struct answer *answers = xarena_calloc(h->arena, n + 1, sizeof(*answers));
    for (size_t i = 0; i < n; i++) {
        bool is_refused = all[i].result == ERR_PERM && is_members_own;
        answers[i] = (struct answer){
            .url = urls[i],
            .is_refused = is_refused,
            .error = all[i].result == ERR_IO || is_refused ? all[i].why.text : NULL};
    }
    return answers;
}

bool ask_is_under_repair(const Etcdserverpb__StatusResponse *status)
{
    struct status_facts facts = {0};
    for (size_t i = 0; i < status->n_errors; i++) {
        status_facts_add_error(&facts, status->errors[i]);
    }
    return facts.repairs[0] != '\0';
}

const char *const *ask_urls_of(struct host *h, const struct known_member *members)
{
    const char *const *urls = NULL;
    LINKED_EACH (m, members) {
        if (m->client_url[0] != '\0') {
            urls = string_list_union(h->arena, urls, STRINGS(m->client_url));
        }
    }
    return urls;
}

/* --- the cluster --- */

const char *const *ask_list(struct host *h, char *const *texts, size_t n)
{
    const char **list = xarena_calloc(h->arena, n + 1, sizeof(*list));
    for (size_t i = 0; i < n; i++) {
        list[i] = texts[i];
    }
    return list;
}

static enum err describe(struct host *h, const struct answer *voter, struct target *out)
{
    Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
    request.linearizable = true;
    const Etcdserverpb__MemberListResponse *list = NULL;
    const Etcdserverpb__AuthRoleListResponse *roles = NULL;
    const Pintlepb__TimelineResponse *timeline = NULL;
    if (ask_call(h, voter->url, "Cluster/MemberList", &request.base,
                 &etcdserverpb__member_list_response__descriptor, &list) != OK ||
        ask_call(h, voter->url, "Auth/RoleList", NULL,
                 &etcdserverpb__auth_role_list_response__descriptor, &roles) != OK ||
        (ask_call(h, voter->url, "Insight/Timeline", NULL, &pintlepb__timeline_response__descriptor,
                  &timeline) != OK &&
         !str_starts(h->ec.text, NO_INSIGHT))) { /* etcd names no history */
        return ERR_IO;
    }
    const char *const *names = ask_list(h, roles->roles, roles->n_roles);
    uint64_t history = timeline != NULL ? timeline->history : voter->status->header->cluster_id;
    *out = (struct target){.url = voter->url,
                           .cluster_id = voter->status->header->cluster_id,
                           .leader_id = voter->status->leader,
                           .history = host_record_history(h->arena, history),
                           .restored_from = notes_of(h->arena, names, NOTE_RESTORED_FROM),
                           .given_up = given_up_of(h->arena, names),
                           .roles = names};
    for (size_t i = list->n_members < RECORD_MEMBERS_MAX ? list->n_members : RECORD_MEMBERS_MAX;
         i-- > 0;) {
        const Etcdserverpb__Member *m = list->members[i];
        const char *peer_url = ask_list(h, m->peerurls, m->n_peerurls)[0];
        const char *const *urls = ask_list(h, m->clienturls, m->n_clienturls);
        struct known_member *known = host_record_member(
            h->arena, m->id, m->name, peer_url, host_record_client_url(h->arena, urls, peer_url));
        known->next = (struct known_member *)(uintptr_t)out->members;
        out->members = known;
        out->n_voters += !m->islearner;
        if (!m->islearner && known->client_url[0] != '\0') {
            out->voter_urls = string_list_with(h->arena, out->voter_urls, known->client_url);
        }
    }
    return OK;
}

struct search {
    struct target found;  /* its url is NULL while no cluster was found */
    const char *problems; /* a line for each URL, for the error message */
    size_t n_refused;     /* URLs at which a certificate was refused */
    bool has_status;      /* at least one URL has answered with its status */
    bool has_peer;        /* another member of this host's recorded cluster has answered */
};

/* Asks each URL once, and looks for a cluster with a quorum. This host's own member is used only if
 * no other URL leads to a cluster. Otherwise, after a restore elsewhere, a host whose old cluster
 * still runs would always find two clusters, and could never join the restored one. */
static void search_once(struct host *h, const char *const *urls, struct search *s)
{
    const struct answer *own = NULL;
    const char *own_url = host_url(h, OPT_ADVERTISE_CLIENT_URLS);
    *s = (struct search){.problems = ""};
    for (const struct answer *m = ask_each(h, urls); m->url != NULL; m++) {
        const char *problem = "";
        struct target other;
        /* With TLS 1.3, a member refuses this host's certificate only after the handshake. */
        s->n_refused += m->is_refused || (m->status == NULL && strstr(m->error, EXPIRED) != NULL);
        s->has_status |= m->status != NULL;
        s->has_peer |= m->status != NULL && m->status->header->cluster_id == h->record.cluster_id &&
                       m->status->header->member_id != h->record.member_id;
        if (m->status == NULL) {
            problem = m->error;
        } else if (m->status->leader == 0 || m->status->islearner) {
            problem = m->status->islearner ? "it is a learner" : "it has no leader";
        } else if (h->saved != NULL && str_eq(m->url, own_url)) {
            own = m;
        } else if (s->found.url != NULL && s->found.cluster_id == m->status->header->cluster_id) {
            continue;
        } else if (describe(h, m, &other) != OK) {
            problem = h->ec.text;
        } else if (s->found.url == NULL) {
            s->found = other;
        } else {
            host_fail(h,
                      "two clusters answer: history %s at %s, and history %s at %s. Stop the one "
                      "that you have given up, or name the other with --endpoints.",
                      s->found.history, s->found.url, other.history, other.url);
        }
        if (m != own) {
            s->problems = str_printf(h->arena, "%s\n  %s: %s", s->problems, m->url, problem);
        }
    }
    if (s->found.url == NULL && own != NULL && describe(h, own, &s->found) != OK) {
        s->problems = str_printf(h->arena, "%s\n  %s: %s", s->problems, own->url, h->ec.text);
    }
}

bool ask_peers_lack_quorum(struct host *h, const char *const *urls)
{
    struct search s;
    search_once(h, urls, &s);
    return s.has_peer && s.found.url == NULL;
}

const struct target *ask_quorum_of(struct host *h, const char *const *urls, uint64_t cluster_id)
{
    struct target *found = xarena_alloc(h->arena, sizeof(*found));
    for (const struct answer *m = ask_each(h, urls); m->url != NULL; m++) {
        if (m->status != NULL && m->status->header->cluster_id == cluster_id &&
            m->status->leader != 0 && describe(h, m, found) == OK) {
            return found;
        }
    }
    return NULL;
}

const char *ask_for_etcd(struct host *h, const struct known_member *members)
{
    for (const struct answer *m = ask_each(h, ask_urls_of(h, members)); m->url != NULL; m++) {
        if (m->status != NULL && ask_call(h, m->url, "Insight/Timeline", NULL, NULL, NULL) != OK &&
            str_starts(h->ec.text, NO_INSIGHT)) {
            return m->url;
        }
    }
    return NULL;
}

/* Members at other addresses could not have reached one at a shared address. So in a list with any of
 * those, this host's address is that of the member which it replaces. */
const char *ask_explain_own_address(struct host *h, const char *const *urls)
{
    const char *address = NULL;
    STRINGS_EACH (url, urls) {
        address = str_of_slice(h->arena, url_split(slice_str(*url)).host.name);
        const char *port = str_of_slice(h->arena, url_split(slice_str(*url)).host.port);
        if (own_address_bind_error(address, port) != 0) {
            return NULL;
        }
    }
    return address == NULL
               ? NULL
               : str_printf(h->arena,
                            "\nThis host has the address %s too, so it has dialed itself. Hosts "
                            "behind NAT, as under Vagrant, can all have the same one. Unless this "
                            "host replaces that member, run `pintle up --address` there with an "
                            "address that other hosts reach, and join with a new invitation.",
                            address);
}

/* Certificates of `pintle up` are valid from 1970, and for at least a month from their issuer's date.
 * So one that has expired shows that two clocks are weeks apart. */
static const char *explain_refusal(struct host *h, const char *problems)
{
    if (host_has_operators_tls(h)) {
        return "this host and the members do not accept each other's certificates. Give the "
               "--cacert, --cert and --key with which pintlectl reaches these addresses.";
    }
    if (strstr(problems, EXPIRED) != NULL) {
        char date[TIMESTAMP_BYTES];
        (void)timestamp_format((int64_t)(clock_wall_ns(clock_real()) / 1000u), TIMESTAMP_SECONDS,
                               date);
        return str_printf(h->arena,
                          "a certificate counts as expired, so this host's clock or a member's is "
                          "wrong. The date here is %s. Compare it with `date -u` on the members, "
                          "correct the wrong clock, and repeat this command.",
                          date);
    }
    return strstr(problems, " mismatch") != NULL
               ? "the members' certificates do not name these addresses. Ask a member at the "
                 "address that `pintlectl member list` shows, or add the name there with --tls-san."
               : "the members have other CAs. If those were replaced, get a new invitation.";
}

static const char *explain_silence(struct host *h, const char *const *urls)
{
    return str_or(ask_explain_own_address(h, urls),
                  "\nIf these members run, open their client and peer ports to this host.");
}

struct target ask_target(struct host *h, const char *const *urls)
{
    uint64_t end_ms = ask_deadline_ms(h);
    struct search s;
    for (search_once(h, urls, &s); s.found.url == NULL; search_once(h, urls, &s)) {
        bool is_late = clock_now_ms(clock_real()) >= end_ms;
        /* Blame the certificates at once if every URL refuses them. But an old invitation often also
         * lists a member that no longer exists. So at the deadline it is enough that some URLs
         * refuse and the others are silent. */
        if (s.n_refused == string_list_count(urls) ||
            (is_late && s.n_refused > 0 && !s.has_status)) {
            host_fail(h, "%s%s", explain_refusal(h, s.problems), s.problems);
        }
        if (is_late) {
            bool is_new = h->record.phase != PHASE_MEMBER && !s.has_status;
            host_fail(h, "no member with a quorum answers%s.%s%s%s%s",
                      h->change == NULL ? ", so nothing was changed" : " any more", s.problems,
                      is_new ? explain_silence(h, urls) : "", host_moved_advice(h),
                      host_has_operators_tls(h) ? "\n" CREDENTIALS_ADVICE : "");
        }
        (void)poll(NULL, 0, ASK_PAUSE_MS);
    }
    return s.found;
}

struct target ask_own_cluster(struct host *h)
{
    const char *own_url = host_url(h, OPT_ADVERTISE_CLIENT_URLS);
    const char *const *urls = ask_urls_of(h, h->record.members);
    /* Asking only this host first saves waiting for the members that are off. */
    const struct answer *own = ask_each(h, STRINGS(own_url));
    struct target target;
    if (own->status == NULL || own->status->leader == 0 || own->status->islearner ||
        describe(h, own, &target) != OK) {
        if (string_list_count(urls) <= 1 && own->status == NULL &&
            (urls == NULL || str_eq(urls[0], own_url) || ask_each(h, urls)->status == NULL)) {
            host_fail(h,
                      "this needs the cluster, whose only member does not answer: %s. To move a "
                      "stopped one, run `pintle recover --address`.",
                      own->error);
        }
        target = ask_target(h, urls);
    }
    if (target.cluster_id != h->record.cluster_id) {
        host_fail(h, "%s is in another cluster than this host, as after a restore. Run this there.",
                  target.url);
    }
    return target;
}

uint64_t ask_deadline_ms(const struct host *h)
{
    const struct flag_value *timeout = host_given(h, OPT_TIMEOUT->name);
    uint64_t patience_ms =
        timeout != NULL ? (uint64_t)MAX(timeout->number, 0) / 1000000u : ASK_PATIENCE_MS;
    return clock_now_ms(clock_real()) + patience_ms;
}

/* --- the leader's report --- */

const char *ask_leaders_page(struct host *h, const struct target *target)
{
    const struct known_member *leader = host_record_find(target->members, target->leader_id);
    struct bytes body = {0};
    const char *url = str_printf(h->arena, "%s/metrics", leader != NULL ? leader->client_url : "");
    CURL *curl = curl_easy_init();
    ASSERT(curl != NULL);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
    (void)curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)CALL_MS);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, (long)PAGE_SILENT_S);
    CURLcode code = metrics_page_get(curl, &h->tls, url, PAGE_MS, &body);
    curl_easy_cleanup(curl);
    const char *page = str_take_bytes(h->arena, &body);
    return code == CURLE_OK && strstr(page, "\netcd_server_is_leader 1\n") != NULL ? page : NULL;
}

bool ask_leader_has_link(struct host *h, const struct target *target, const char *page,
                         uint64_t member_id)
{
    const char *link = str_printf(
        h->arena, "\netcd_network_active_peers{Local=\"%" PRIx64 "\",Remote=\"%" PRIx64 "\"} 1\n",
        target->leader_id, member_id);
    return member_id == target->leader_id || (page != NULL && strstr(page, link) != NULL);
}

struct joining ask_joining(struct host *h, const char *page, uint64_t member_id)
{
    struct metric_facts *leader = xarena_alloc(h->arena, sizeof(*leader));
    metric_facts_init(leader);
    for (const char *at = str_or(page, ""); (at = strstr(at, "\npintle_peer_")) != NULL;) {
        at++;
        char *series = str_of_slice(h->arena, slice_of(at, strcspn(at, "\n")));
        char *space = strrchr(series, ' ');
        double value = space != NULL ? strtod(space, NULL) : NAN;
        if (isfinite(value)) {
            *space = '\0';
            metric_facts_add(leader, series, value);
        }
    }
    return joining_of(h->arena, leader, member_id);
}

enum err ask_set_note(struct host *h, const struct target *target, const char *kind,
                      const char *text, bool is_wanted)
{
    Etcdserverpb__AuthRoleAddRequest add = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleDeleteRequest drop = ETCDSERVERPB__AUTH_ROLE_DELETE_REQUEST__INIT;
    add.name = drop.role = str_printf(h->arena, "%s%s", kind, text);
    if (str_in(add.name, target->roles) == is_wanted) {
        return OK;
    }
    enum err e = is_wanted ? ask_call(h, target->url, "Auth/RoleAdd", &add.base, NULL, NULL)
                           : ask_call(h, target->url, "Auth/RoleDelete", &drop.base, NULL, NULL);
    return err_wrap(&h->ec, e, "the cluster has not confirmed a change, so repeat this command");
}
