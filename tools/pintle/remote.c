/* remote.c - see remote.h. */
#include "tools/pintle/remote.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/etcd/server.h"
#include "api/peer/names.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "base/url_socket.h"
#include "engine/membership.h"
#include "raft/member/owner.h"
#include "raft/peer/headers.h"

struct answer {
    struct bytes body;
    long status;
    uint64_t cluster_id; /* of the header; 0: none */
    bool is_binary;      /* by its type, so it is no page of a proxy */
};

static size_t on_body(char *data, size_t size, size_t n, void *arg)
{
    struct answer *a = arg;
    if (a->body.len + size * n > REMOTE_BODY_MAX) {
        return 0; /* ends the transfer with an error */
    }
    bytes_add(&a->body, data, size * n);
    return size * n;
}

static size_t on_header(char *data, size_t size, size_t n, void *arg)
{
    static const char name[] = PEER_HEADER_CLUSTER_ID ":";
    struct answer *a = arg;
    struct slice line = slice_of(data, size * n);
    if (line.len > sizeof(name) - 1 && strncasecmp(data, name, sizeof(name) - 1) == 0) {
        line.data += sizeof(name) - 1;
        line.len -= sizeof(name) - 1;
        while (line.len > 0 && line.data[0] == ' ') {
            line.data++;
            line.len--;
        }
        while (line.len > 0 && (line.data[line.len - 1] == '\r' || line.data[line.len - 1] == '\n')) {
            line.len--;
        }
        if (peer_id_parse(line, &a->cluster_id) != OK) {
            a->cluster_id = 0;
        }
    }
    return size * n;
}

/* The answer to a request, whatever its status. `body` may be NULL. ERR_IO with curl's reason. */
static enum err request(const struct peer_tls *tls, const char *url, const struct peer_ask *ask, const char *body,
                        uint64_t timeout_ms, struct answer *out, struct err_ctx *ec)
{
    const char *path = ask->path;
    struct curl_slist *headers = NULL;
    for (size_t i = 0; i < ask->n_headers; i++) {
        char *line = xasprintf("%s: %s", ask->headers[i].name, ask->headers[i].value);
        headers = curl_slist_append(headers, line);
        free(line);
    }
    CURL *c = curl_easy_init();
    ASSERT(c != NULL);
    char *full = NULL;
    *out = (struct answer){.status = 0};
    if (url_is_socket(url)) {
        char *file = url_socket_file(url);
        (void)curl_easy_setopt(c, CURLOPT_UNIX_SOCKET_PATH, file); /* copied */
        free(file);
        full = xasprintf("%s://localhost%s", strncmp(url, "unixs", 5) == 0 ? "https" : "http", path);
    } else {
        full = xasprintf("%s%s", url, path);
    }
    (void)curl_easy_setopt(c, CURLOPT_URL, full);
    (void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, ask->method);
    if (body != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, body);
    }
    (void)curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers);
    (void)curl_easy_setopt(c, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    (void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(c, CURLOPT_PROXY, "");
    (void)curl_easy_setopt(c, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    peer_tls_apply(c, tls);
    (void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_body);
    (void)curl_easy_setopt(c, CURLOPT_WRITEDATA, out);
    (void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl_easy_setopt(c, CURLOPT_HEADERDATA, out);
    char why[CURL_ERROR_SIZE] = "";
    (void)curl_easy_setopt(c, CURLOPT_ERRORBUFFER, why);
    CURLcode rc = peer_name_perform(c, full, timeout_ms);
    (void)curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &out->status);
    const char *type = NULL;
    (void)curl_easy_getinfo(c, CURLINFO_CONTENT_TYPE, &type);
    out->is_binary = type != NULL && strcmp(type, "application/octet-stream") == 0;
    curl_easy_cleanup(c);
    curl_slist_free_all(headers);
    enum err e = rc == CURLE_OK ? OK : err_set(ec, ERR_IO, "Get \"%s\": %s", full, why[0] != '\0' ? why : curl_easy_strerror(rc));
    free(full);
    if (e != OK) {
        bytes_deinit(&out->body);
    }
    return e;
}

static enum err get(const struct peer_tls *tls, const char *url, const char *path,
                    uint64_t timeout_ms, struct answer *out, struct err_ctx *ec)
{
    struct peer_ask ask = {.method = "GET"};
    (void)snprintf(ask.path, sizeof(ask.path), "%s", path);
    return request(tls, url, &ask, NULL, timeout_ms, out, ec);
}

bool remote_post(const struct peer_tls *tls, const char *url, const char *path, const char *body,
                 uint64_t timeout_ms, struct bytes *out)
{
    struct peer_ask ask = {.method = "POST"};
    struct answer a;
    (void)snprintf(ask.path, sizeof(ask.path), "%s", path);
    bool is_answered = request(tls, url, &ask, body, timeout_ms, &a, NULL) == OK && a.status == 200;
    *out = a.body;
    return is_answered;
}

/* --- members ------------------------------------------------------------------------------------------------------- */

static char **copy_urls(const struct member_json *m, const size_t *offsets, size_t n)
{
    char **urls = xcalloc(n + 1, sizeof(*urls));
    for (size_t i = 0; i < n; i++) {
        urls[i] = xstrdup((const char *)m->text.data + offsets[i]);
    }
    return urls;
}

static enum err add_member(void *arg, struct json *j)
{
    struct remote_cluster *c = arg;
    struct slice text = j->rest;
    enum err e = json_skip(j);
    if (e != OK) {
        return e;
    }
    text.len -= j->rest.len;
    struct member_json m;
    e = c->n < MEMBERS_MAX ? member_json_decode(text, &m) : ERR_LIMIT;
    if (e == ERR_LIMIT) {
        return e;
    }
    if (e == OK) {
        c->members = xrealloc(c->members, (c->n + 1) * sizeof(*c->members));
        struct member_info *info = &c->members[c->n++];
        *info = (struct member_info){
            .id = m.id,
            .name = xstrdup((const char *)m.text.data + m.name),
            .peer_urls = copy_urls(&m, m.peer_urls, m.n_peer_urls),
            .client_urls = copy_urls(&m, m.client_urls, m.n_client_urls),
            .is_learner = m.is_learner,
        };
        qsort(info->peer_urls, m.n_peer_urls, sizeof(char *), string_list_order);
    }
    member_json_deinit(&m);
    return e;
}

enum err remote_members(const struct peer_tls *tls, const char *const *urls, uint64_t timeout_ms, struct logger *log, struct remote_cluster *out, struct err_ctx *ec)
{
    for (; *urls != NULL; urls++) {
        struct answer a;
        struct err_ctx why = {{0}};
        if (get(tls, *urls, "/members", timeout_ms, &a, &why) != OK) {
            log_warn(log, "failed to get cluster response", F_STR("address", *urls), F_STR("error", why.text));
            continue;
        }
        struct remote_cluster c = {.id = a.cluster_id};
        struct json j = {.rest = bytes_slice(&a.body)};
        enum err e = a.status == 200 ? json_array(&j, add_member, &c) : ERR_INVALID;
        bytes_deinit(&a.body);
        if (e != OK || c.id == 0) {
            log_warn(log, "failed to read the cluster's members", F_STR("address", *urls), F_INT("status", a.status));
            remote_cluster_deinit(&c);
            continue;
        }
        if (c.n == 0) {
            return err_set(ec, ERR_NOT_FOUND, "failed to get raft cluster member(s) from the given URLs");
        }
        *out = c;
        return OK;
    }
    return err_set(ec, ERR_NOT_FOUND, "could not retrieve cluster information from the given URLs");
}

void remote_cluster_deinit(struct remote_cluster *c)
{
    for (size_t i = 0; i < c->n; i++) {
        free(c->members[i].name);
        string_list_free(c->members[i].peer_urls);
        string_list_free(c->members[i].client_urls);
    }
    free(c->members);
    *c = (struct remote_cluster){0};
}

static void print_urls(struct bytes *b, char *const *urls)
{
    for (size_t i = 0; urls[i] != NULL; i++) {
        bytes_printf(b, "%s%s", i > 0 ? " " : "", urls[i]);
    }
}

char *remote_cluster_text(const struct remote_cluster *c)
{
    struct bytes b = {0};
    bytes_printf(&b, "{ClusterID:%" PRIx64 " Members:[", c->id);
    for (size_t i = 0; i < c->n; i++) {
        const struct member_info *m = &c->members[i];
        bytes_printf(&b, "%s&{ID:%" PRIx64 " RaftAttributes:{PeerURLs:[", i > 0 ? " " : "", m->id);
        print_urls(&b, m->peer_urls);
        bytes_printf(&b, "] IsLearner:%s} Attributes:{Name:%s ClientURLs:[", m->is_learner ? "true" : "false", m->name);
        print_urls(&b, m->client_urls);
        bytes_add_str(&b, "]}}");
    }
    bytes_add_str(&b, "] RemovedMemberIDs:[]}");
    char *text = xstrndup((const char *)b.data, b.len);
    bytes_deinit(&b);
    return text;
}

/* --- versions -------------------------------------------------------------------------------------------------------- */

static enum err version_field(void *arg, const char *name, struct json *j)
{
    if (strcmp(name, "etcdcluster") != 0) {
        return json_skip(j);
    }
    struct bytes text = {0};
    enum err e = json_string(j, &text);
    if (e == OK && text.len >= REMOTE_VERSION_BYTES) {
        e = ERR_INVALID;
    }
    if (e == OK) {
        char *out = arg;
        memset(out, 0, REMOTE_VERSION_BYTES);
        memcpy(out, text.data != NULL ? (const char *)text.data : "", text.len);
    }
    bytes_deinit(&text);
    return e;
}

bool remote_cluster_version(const struct peer_tls *tls, const char *const *urls, uint64_t timeout_ms, char out[REMOTE_VERSION_BYTES])
{
    for (; *urls != NULL; urls++) {
        struct answer a;
        if (get(tls, *urls, "/version", timeout_ms, &a, NULL) != OK) {
            continue;
        }
        struct json j = {.rest = bytes_slice(&a.body)};
        out[0] = '\0';
        enum err e = a.status == 200 ? json_object(&j, version_field, out) : ERR_INVALID;
        bytes_deinit(&a.body);
        if (e == OK) {
            return true;
        }
    }
    return false;
}

bool remote_downgrade_enabled(const struct peer_tls *tls, const char *const *urls, uint64_t timeout_ms)
{
    for (; *urls != NULL; urls++) {
        struct answer a;
        if (get(tls, *urls, "/downgrade/enabled", timeout_ms, &a, NULL) == OK) {
            bool enabled = a.status == 200 && a.body.len >= 4 && memcmp(a.body.data, "true", 4) == 0;
            bytes_deinit(&a.body);
            return enabled;
        }
    }
    return false;
}

/* --- who answers --- */

/* The request asks for a stream from the member itself to nobody. A member that has a link to that
 * sender refuses the addressee with 412. Only the member itself has no such link, and says 404. */
bool remote_is_member(const struct peer_tls *tls, const char *url, struct wal_identity id,
                      uint64_t timeout_ms)
{
    struct peer_identity self;
    struct peer_ask ask;
    struct answer a;
    ASSERT(peer_identity_init(&self, id.cluster_id, id.member_id, ETCD_VERSION, "") == OK);
    peer_ask_stream(&self, PEER_STREAM_MESSAGE, RAFT_NONE, &ask);
    if (request(tls, url, &ask, NULL, timeout_ms, &a, NULL) != OK) {
        return false;
    }
    bytes_deinit(&a.body);
    /* A member that has not heard of the sender says 404 too. */
    struct remote_cluster listed = {0};
    const char *const urls[] = {url, NULL};
    bool is_member = a.status == 404 && a.cluster_id == id.cluster_id &&
                     remote_members(tls, urls, timeout_ms, NULL, &listed, NULL) == OK &&
                     owner_find(listed.members, listed.n, id.member_id) != NULL;
    remote_cluster_deinit(&listed);
    return is_member;
}

/* Only the addressed member gives a digest. It says 409 instead when it has asked itself. */
enum remote_process remote_find_process(const struct peer_tls *tls, const char *url,
                                        struct wal_identity id, uint64_t process_id,
                                        uint64_t timeout_ms)
{
    struct peer_ask ask = {.method = "POST"};
    struct answer a;
    (void)snprintf(ask.path, sizeof(ask.path), REMOTE_DIGEST_PATH "?to=%" PRIx64, id.member_id);
    peer_id_format(id.cluster_id, ask.cluster);
    peer_id_format(process_id, ask.from);
    ask.headers[ask.n_headers++] = (struct peer_header){PEER_HEADER_CLUSTER_ID, ask.cluster};
    ask.headers[ask.n_headers++] = (struct peer_header){REMOTE_HEADER_PROCESS, ask.from};
    if (request(tls, url, &ask, NULL, timeout_ms, &a, NULL) != OK) {
        return REMOTE_UNKNOWN;
    }
    bytes_deinit(&a.body);
    if (a.status == 409) {
        return REMOTE_THIS_PROCESS;
    }
    return a.status == 200 && a.is_binary ? REMOTE_TWIN : REMOTE_UNKNOWN;
}
