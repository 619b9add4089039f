/* duties_version.c - telling the others about this member, and deciding the cluster's version.
 *
 * A member publishes its name and client URLs once through the log. A leader compares all members' versions now and then, and proposes what follows.
 * Source: etcd-server.md 3.9.
 */
#include "raft/member/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/wire.h"

#define VERSION_UNDECIDED "3.0.0" /* what etcd begins with when not every member can be asked */
#define PUBLISH_PATIENCE_MS 10000u  /* after the start; then a member publishes without a cluster version */

struct version {
    unsigned major, minor;
};

static bool version_parse(const char *text, struct version *out)
{
    return sscanf(text, "%u.%u", &out->major, &out->minor) == 2;
}

static int version_cmp(struct version a, struct version b)
{
    if (a.major != b.major) {
        return a.major < b.major ? -1 : 1;
    }
    return (a.minor > b.minor) - (a.minor < b.minor);
}

/* --- publishing ----------------------------------------------------------------------------------------- */

static void on_published(struct member_op *op)
{
    struct member *m = duty_member(op);
    enum err e = op->err;
    duty_forget(op);
    m->publishing = false;
    if (e != OK) {
        m->duty_again_ms = m->now_ms + MEMBER_DUTY_RETRY_MS;
        return;
    }
    m->published = true;
    if (!m->ready_told) {
        m->ready_told = true;
        quota_review(m);
        m->cfg.ready(m->cfg.arg);
    }
}

/* etcd 3.4 takes what is about the cluster only as a PUT of the v2 API, 3.7 only as `r`, and both
 * panic at an entry without their form. Below cluster version 3.6 the entry holds both, because an
 * absent member may be either. Each etcd skips the field that it does not know. */
static void propose_for(struct member *m, const char *version, Etcdserverpb__InternalRaftRequest *r,
                        const char *path, struct slice value, void (*done)(struct member_op *op))
{
    struct version cluster;
    if (version_parse(version, &cluster) && version_cmp(cluster, (struct version){3, 6}) >= 0) {
        duty_propose(m, r, done);
        return;
    }
    struct bytes v2 = {0};
    struct bytes head = {0};
    Etcdserverpb__RequestHeader header = ETCDSERVERPB__REQUEST_HEADER__INIT;
    header.id = member_next_request_id(m);
    Etcdserverpb__InternalRaftRequest v3 = *r;
    v3.header = &header;
    wire_add_uint(&v2, 1, header.id);
    wire_add_bytes(&v2, 2, slice_str("PUT"));
    wire_add_bytes(&v2, 3, slice_str(path));
    wire_add_bytes(&v2, 4, value);
    wire_add_message(&head, 2, bytes_slice(&v2));
    size_t v3_bytes = etcdserverpb__internal_raft_request__get_packed_size(&v3);
    struct buf *data = buf_create(head.len + v3_bytes);
    memcpy(data->data, head.data, head.len);
    etcdserverpb__internal_raft_request__pack(&v3, data->data + head.len);
    duty_propose_bytes(m, data, header.id, done);
    bytes_deinit(&v2);
    bytes_deinit(&head);
}

static void add_attributes(struct bytes *json, const struct member *m)
{
    bytes_add_str(json, "{\"name\":");
    json_add_string(json, m->cfg.name);
    bytes_add_str(json, ",\"clientURLs\":[");
    for (size_t i = 0; m->cfg.client_urls[i] != NULL; i++) {
        bytes_add_str(json, i > 0 ? "," : "");
        json_add_string(json, m->cfg.client_urls[i]);
    }
    bytes_add_str(json, "]}");
}

void duties_publish(struct member *m)
{
    size_t n = 0;
    while (m->cfg.client_urls[n] != NULL) {
        n++;
    }
    char **urls = xcalloc(n + 1, sizeof(*urls));
    for (size_t i = 0; i < n; i++) {
        urls[i] = (char *)(uintptr_t)m->cfg.client_urls[i];
    }
    Membershippb__Attributes attributes = MEMBERSHIPPB__ATTRIBUTES__INIT;
    attributes.name = (char *)(uintptr_t)m->cfg.name;
    attributes.n_client_urls = n;
    attributes.client_urls = urls;
    Membershippb__ClusterMemberAttrSetRequest set = MEMBERSHIPPB__CLUSTER_MEMBER_ATTR_SET_REQUEST__INIT;
    set.member_id = m->cfg.member_id;
    set.member_attributes = &attributes;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.cluster_member_attr_set = &set;
    struct bytes json = {0};
    char path[64];
    char version[16];
    add_attributes(&json, m);
    (void)snprintf(path, sizeof(path), "/0/members/%" PRIx64 "/attributes", m->cfg.member_id);
    engine_cluster_version(m->engine, version);
    m->publishing = true;
    propose_for(m, version, &r, path, bytes_slice(&json), on_published);
    bytes_deinit(&json);
    free(urls);
}

/* --- the cluster's version ------------------------------------------------------------------------------ */

/* A member is ready once it has published. Clients expect a cluster version of a ready member. */
bool duties_may_publish(struct member *m)
{
    const struct raft_conf_state *conf = raft_conf(m->raft);
    size_t n = conf->voters.n + conf->learners.n;
    if (n == 0) {
        return false; /* it joins, and has heard nothing yet */
    }
    if (m->cfg.transport == NULL || n == 1 || m->now_ms >= m->started_ms + PUBLISH_PATIENCE_MS) {
        return true;
    }
    char text[16];
    engine_cluster_version(m->engine, text);
    return text[0] != '\0';
}

static void on_version_set(struct member_op *op)
{
    struct member *m = duty_member(op);
    m->version_proposed = false;
    m->version_at_ms = m->now_ms + (op->err == OK ? MEMBER_VERSION_MS : MEMBER_DUTY_RETRY_MS);
    duty_forget(op);
}

static void set_version(struct member *m, const char *version)
{
    m->version_proposed = true;
    Membershippb__ClusterVersionSetRequest set = MEMBERSHIPPB__CLUSTER_VERSION_SET_REQUEST__INIT;
    set.ver = (char *)(uintptr_t)version;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.cluster_version_set = &set;
    propose_for(m, version, &r, "/0/version", slice_str(version), on_version_set);
}

/* What the cluster's version should be: the lowest of all members, never lower than it was, unless a downgrade is under way. `others` is the lowest
 * of those that answered. */
static void decide_version(struct member *m, const char *others, bool all)
{
    char now_text[16];
    char target[16];
    struct version low, other, now;
    engine_cluster_version(m->engine, now_text);
    bool decided = version_parse(now_text, &now);
    bool own_known = version_parse(m->cfg.version, &low);
    ASSERT(own_known);
    bool any = version_parse(others, &other);
    if (any && version_cmp(other, low) < 0) {
        low = other;
    }
    if (!all || !any) {
        if (!decided) {
            set_version(m, VERSION_UNDECIDED);
        }
        return;
    }
    struct version to = low;
    if (engine_downgrade(m->engine, target)) {
        if (!version_parse(target, &to) || !decided || version_cmp(now, to) == 0) {
            return;
        }
    } else if (decided && version_cmp(low, now) <= 0) {
        return;
    } else if (decided && m->cfg.hold_version && strcmp(now_text, VERSION_UNDECIDED) != 0) {
        return;
    }
    char text[32];
    (void)snprintf(text, sizeof(text), "%u.%u.0", to.major, to.minor);
    log_info(m->cfg.log, decided ? "updating cluster version using v3 API" : "setting up initial cluster version using v3 API", F_STR("from", now_text),
             F_STR("to", text));
    set_version(m, text);
}

void duties_versions(struct member *m, const char *lowest, bool all)
{
    m->versions_asked = false;
    m->version_at_ms = m->now_ms + MEMBER_VERSION_MS;
    if (atomic_load_explicit(&m->is_leader, memory_order_relaxed) && !m->version_proposed) {
        decide_version(m, lowest, all);
    }
}

/* etcd's words to whoever waits for them in the log. */
void duties_note_version(struct member *m)
{
    char now[16];
    if (m->now_ms < m->version_look_ms) {
        return;
    }
    m->version_look_ms = m->now_ms + MEMBER_VERSION_LOOK_MS;
    engine_cluster_version(m->engine, now);
    if (strcmp(now, m->version_seen) == 0) {
        return;
    }
    struct version before;
    struct version after;
    bool first = !version_parse(m->version_seen, &before);
    bool lower = version_parse(now, &after) && !first && version_cmp(after, before) < 0;
    if (first) {
        log_info(m->cfg.log, "set initial cluster version", F_HEX("cluster-id", m->cfg.cluster_id), F_HEX("local-member-id", m->cfg.member_id),
                 F_STR("cluster-version", now));
    } else {
        log_info(m->cfg.log, "updated cluster version", F_HEX("cluster-id", m->cfg.cluster_id), F_HEX("local-member-id", m->cfg.member_id),
                 F_STR("from", m->version_seen), F_STR("to", now));
        log_info(m->cfg.log, "cluster version is updated", F_STR("cluster-version", now));
    }
    log_info(m->cfg.log, "enabled capabilities for version", F_STR("cluster-version", now));
    if (lower) { /* the store has nothing to be changed for it: databases are written for whoever asks for one */
        log_info(m->cfg.log, "The server is ready to downgrade", F_STR("target-version", now), F_STR("server-version", m->cfg.version));
    }
    memcpy(m->version_seen, now, sizeof(now));
}

void duties_mind_versions(struct member *m)
{
    if (m->now_ms < m->version_at_ms || m->version_proposed || m->versions_asked) {
        return;
    }
    const struct raft_conf_state *conf = raft_conf(m->raft);
    if (m->cfg.transport == NULL || conf->voters.n + conf->learners.n <= 1) {
        duties_versions(m, m->cfg.version, true);
        return;
    }
    m->versions_asked = true;
    m->cfg.transport->ask_versions(m->cfg.transport->arg);
}
