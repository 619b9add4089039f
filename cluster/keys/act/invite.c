/* invite.c - a token for a host, or a kubeconfig for a person. */
#include "cluster/keys/act/invite.h"

#include <openssl/rand.h>

#include "api/kube/object/meta.h"
#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "api/tls/issue.h"
#include "api/tls/pki.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/keys.h"
#include "cluster/members/token.h"
#include "cluster/record/endpoint.h"
#include "cluster/system/rsa_keys.h"
#include "controllers/frame/action.h"

#define ALPHABET "abcdefghijklmnopqrstuvwxyz0123456789"
#define TOKEN_ID_BYTES 6u
#define TOKEN_SECRET_BYTES 16u
#define CREDENTIAL_ID_BYTES 10u
#define WRITES_MAX 5u
#define RBAC "rbac.authorization.k8s.io"
#define ENFORCE_LABEL "pod-security.kubernetes.io/enforce"

/* --- the session --- */

struct api_reply access_call(struct access_session *s, const char *method, const char *path,
                             const struct val *body)
{
    struct arena *a = s->host->arena;
    struct api_reply reply =
        cluster_call(&s->client, s->host->task, a, s->urls, method, path, body);
    if (reply.code == 0) {
        reply.error =
            str_printf(a, "no server answers (%s); see `pintle-kube status`", reply.error);
    }
    return reply;
}

const char *access_session_open(struct access_session *s, const struct host *host)
{
    struct arena *a = host->arena;
    /* With this agent, an administrator's requests do not wait for a blocked audit log. */
    *s = (struct access_session){.host = host,
                                 .client.agent = "pintle-kube-access",
                                 .urls = cluster_urls(a, host),
                                 .notes = val_new_list(a)};
    const char *error = cluster_connect(a, host, &s->client);
    if (error == NULL && !datadir_has(a, host, AUTHORITY_TOKEN_KEY)) {
        return "run this on a server";
    }
    s->record = datadir_read_record(a, host, &error);
    return error;
}

void access_session_close(struct access_session *s)
{
    kube_client_deinit(&s->client);
}

/* Fetches the record from a server, because the copy on disk may lack a server that has just
 * joined. */
static const char *read_record(struct access_session *s)
{
    const struct api_reply reply = access_call(s, "GET", ROUTE_STATUS, NULL);
    s->record = record_decode(s->host->arena, val_get(reply.object, "record"));
    return reply.error;
}

struct api_reply access_exchange(struct access_session *s, const struct access_change *change,
                                 const struct access_list **out)
{
    struct arena *a = s->host->arena;
    struct api_reply reply =
        access_call(s, change != NULL ? "POST" : "GET", ROUTE_CREDENTIALS,
                    change != NULL ? shape_encode(a, access_change_shape, change) : NULL);
    if (change != NULL && (reply.code == 0 || reply.code >= 500)) {
        reply.error = str_printf(a, "%s. The outcome is unknown; it is safe to repeat the command",
                                 reply.error);
    }
    if (out != NULL) {
        *out = access_list_decode(a, reply.error == NULL ? reply.object : val_new_map(a));
        reply.error = *out != NULL ? reply.error : "the server's answer is no list of credentials";
    }
    return reply;
}

static const char *random_word(struct arena *a, size_t len)
{
    char *word = xarena_calloc(a, len + 1, 1);
    for (size_t i = 0; i < len; i++) {
        uint64_t number = 0;
        ASSERT(RAND_priv_bytes((uint8_t *)&number, sizeof(number)) == 1);
        word[i] = ALPHABET[number % strlen(ALPHABET)];
    }
    return word;
}

/* --- hosts --- */

static struct val *token_secret(struct arena *a, const char *id, const char *secret,
                                const char *role, const char *expiry)
{
    struct val *object = val_new_map(a);
    val_set_str(a, object, "metadata.name", str_printf(a, INVITE_TOKEN_SECRET "%s", id));
    val_set_str(a, object, "type", SECRET_TYPE_BOOTSTRAP_TOKEN);
    struct val *data = val_ensure(a, object, "stringData", VAL_MAP);
    val_add_nonempty(a, data, "token-id", id);
    val_add_nonempty(a, data, "token-secret", secret);
    val_add_nonempty(a, data, "expiration", expiry);
    val_add_nonempty(a, data, "usage-bootstrap-authentication", "true");
    val_add_nonempty(a, data, "auth-extra-groups", str_printf(a, JOIN_GROUP "%s", role));
    return object;
}

const char *invite_host(struct access_session *s, const char *role, int64_t life_s,
                        const char **token)
{
    struct arena *a = s->host->arena;
    const char *error = read_record(s);
    if (error != NULL) {
        return error;
    }
    if (record_urls(a, s->record, NULL)[0] == NULL || s->record->pod_ranges[0] == '\0') {
        return "other hosts cannot reach this cluster: give this host a network address, and "
               "start it with `pintle-kube up`";
    }
    const char *id = random_word(a, TOKEN_ID_BYTES);
    const char *secret = random_word(a, TOKEN_SECRET_BYTES);
    const struct join_token fields = {
        .role = role,
        .secret = str_printf(a, "%s.%s", id, secret),
        .proof = str_eq(role, "server") ? keys_proof(a, s->host, id) : "-",
        .expires_s = pki_now_s() + life_s,
        .fingerprint = pki_fingerprint(a, slice_str(authority_certificates(a, s->host, &error))),
        .urls = record_search_urls(a, s->record, NULL),
    };
    if (fields.proof == NULL || fields.fingerprint == NULL) {
        return str_or(error, "the CA in authority/ is missing or cannot be read");
    }
    const char *expiry = timestamp_text(a, fields.expires_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
    words_addf(a, s->notes, "Run this as root on each new %s, until %s.", role, expiry);
    words_addf(a, s->notes, "To revoke it: pintle-kube revoke%s %s", datadir_flag(a, s->host), id);
    *token = join_token_text(a, &fields);
    return access_call(s, "POST", kube_path_of(a, KUBE_RESOURCE(secrets), "kube-system", ""),
                       token_secret(a, id, secret, role, expiry))
        .error;
}

/* --- bindings --- */

static const char *binding_name(struct arena *a, const struct credential *c)
{
    return str_printf(a, INVITE_BINDING_PREFIX "%s:%s", c->user, c->role);
}

static const char *bindings_path(struct arena *a, const struct credential *c, const char *name)
{
    return kube_path_of(a,
                        c->namespace[0] != '\0' ? KUBE_RESOURCE(rolebindings)
                                                : KUBE_RESOURCE(clusterrolebindings),
                        c->namespace, name);
}

const char *access_binding_path(struct arena *a, const struct credential *credential)
{
    return bindings_path(a, credential, binding_name(a, credential));
}

static struct val *new_binding(struct arena *a, const struct credential *c)
{
    struct val *binding = val_new_map(a);
    val_set_str(a, binding, "metadata.name", binding_name(a, c));
    val_set_str(a, binding, "roleRef.apiGroup", RBAC);
    val_set_str(a, binding, "roleRef.kind", "ClusterRole");
    val_set_str(a, binding, "roleRef.name", c->role);
    return binding;
}

/* The subject is the credential's own group. A credential without an id comes from an earlier
 * release, and its subject is the user's name. */
static void edit_subjects(struct arena *a, struct val *binding, const struct credential *c,
                          bool is_bound)
{
    const char *kind = c->id[0] != '\0' ? "Group" : "User";
    const char *name = c->id[0] != '\0' ? str_printf(a, ACCESS_GROUP "%s", c->id) : c->user;
    struct val *subjects = val_ensure(a, binding, "subjects", VAL_LIST);
    VAL_EACH (subject, subjects) {
        if (val_str_is(subject, "kind", kind) && val_str_is(subject, "name", name)) {
            val_detach(subjects, subject);
        }
    }
    if (is_bound) {
        struct val *subject = val_push(subjects, val_new_map(a));
        val_set_str(a, subject, "kind", kind);
        val_set_str(a, subject, "name", name);
    }
}

static struct api_reply try_subject(struct access_session *s, const struct credential *c,
                                    bool is_bound)
{
    struct arena *a = s->host->arena;
    const char *path = access_binding_path(a, c);
    const struct api_reply found = access_call(s, "GET", path, NULL);
    if (found.error != NULL && (found.code != 404 || !is_bound)) {
        return found.code == 404 ? (struct api_reply){0} : found;
    }
    struct val *binding = found.object != NULL ? found.object : new_binding(a, c);
    if (is_bound && (!val_str_is(binding, "roleRef.kind", "ClusterRole") ||
                     !val_str_is(binding, "roleRef.name", c->role))) {
        return (struct api_reply){
            .error = str_printf(a, "the binding %s is for another role", meta_name(binding))};
    }
    edit_subjects(a, binding, c, is_bound);
    if (found.object == NULL) {
        return access_call(s, "POST", bindings_path(a, c, ""), binding);
    }
    if (val_count(binding, "subjects") > 0) {
        return access_call(s, "PUT", path, binding);
    }
    struct val *options = val_new_map(a);
    val_set_str(a, options, "preconditions.resourceVersion",
                val_str(binding, "metadata.resourceVersion"));
    return access_call(s, "DELETE", path, options);
}

const char *access_set_subject(struct access_session *s, const struct credential *credential,
                               bool is_bound)
{
    struct api_reply reply = {.code = 409};
    for (unsigned i = 0; i < WRITES_MAX && reply.code == 409; i++) {
        reply = try_subject(s, credential, is_bound);
    }
    return reply.error;
}

const char *access_list_unlisted(struct access_session *s, const char *user,
                                 const struct credential **out, size_t *n)
{
    struct arena *a = s->host->arena;
    const struct api_reply reply =
        access_call(s, "GET", kube_path_of(a, KUBE_RESOURCE(clusterrolebindings), "", ""), NULL);
    struct credential *found =
        xarena_calloc(a, val_count(reply.object, "items") + 1, sizeof(*found));
    *out = found;
    *n = 0;
    VAL_EACH (binding, val_get(reply.object, "items")) {
        const struct credential c = {
            .id = "",
            .user = val_str(val_find(val_get(binding, "subjects"), "kind", "User"), "name"),
            .role = val_str(binding, "roleRef.name"),
            .namespace = ""};
        if (str_eq(meta_name(binding), binding_name(a, &c)) &&
            (user == NULL || str_eq(user, c.user))) {
            found[(*n)++] = c;
        }
    }
    return reply.error;
}

/* --- people --- */

/* Whether Pod Security enforces `restricted` in a namespace without the label. It finds out by a
 * dry run of a pod that meets only `baseline`. That is a mirror pod, so it needs no service
 * account, which a new namespace may not have yet. */
static bool is_restricted_by_default(struct access_session *s, const char *namespace)
{
    struct arena *a = s->host->arena;
    struct val *pod = val_new_map(a);
    val_set_str(a, pod, "metadata.generateName", "pintle-probe-");
    meta_set_annotation(a, pod, "kubernetes.io/config.mirror", "");
    val_set_str(a, pod, "spec.nodeName", "none");
    struct val *container = val_append_map(a, pod, "spec.containers");
    val_set_str(a, container, "name", "none");
    val_set_str(a, container, "image", "none");
    const char *path = kube_path_of(a, KUBE_RESOURCE(pods), namespace, "");
    const char *error = access_call(s, "POST", str_printf(a, "%s?dryRun=All", path), pod).error;
    return strstr(str_or(error, ""), "violates PodSecurity \"restricted") != NULL;
}

/* Labels the namespace to enforce the Pod Security level `baseline`. Without that, anyone who may
 * create a pod there can take over its host. */
static const char *confine(struct access_session *s, struct val *namespace)
{
    struct arena *a = s->host->arena;
    const char *name = meta_name(namespace);
    const char *level = meta_label(namespace, ENFORCE_LABEL);
    /* Only warn, since workloads in that namespace may need the level. */
    if (level != NULL && str_eq(level, "privileged")) {
        words_addf(a, s->notes,
                   "Warning: the namespace %s has the label " ENFORCE_LABEL
                   "=privileged, so this role can take over hosts. Change the label to baseline to "
                   "prevent that.",
                   name);
    }
    if (level != NULL || is_restricted_by_default(s, name)) {
        return NULL;
    }
    meta_set_label(a, namespace, ENFORCE_LABEL, "baseline");
    const char *error =
        access_call(s, "PUT", kube_path_of(a, KUBE_RESOURCE(namespaces), "", name), namespace)
            .error;
    if (error == NULL) {
        words_addf(a, s->notes,
                   "The namespace %s now has the label " ENFORCE_LABEL "=baseline, so new pods "
                   "there cannot be privileged or mount the host's files.",
                   name);
    }
    return error;
}

static const char *warning_of(const struct credential *c)
{
    bool edits = str_in(c->role, STRINGS("edit", "admin"));
    if (c->namespace[0] == '\0') {
        return edits ? "in all namespaces this role amounts to an administrator, because it covers "
                       "kube-system. Give --namespace to confine it"
                     : NULL;
    }
    if (str_eq(c->namespace, "kube-system")) {
        return str_eq(c->role, "view") ? NULL
                                       : "in kube-system a role that may read Secrets or create "
                                         "pods amounts to an administrator";
    }
    return str_eq(c->role, "cluster-admin")
               ? "cluster-admin may change the namespace's labels, and so run privileged pods. "
                 "The role admin may not"
               : NULL;
}

/* Chooses the user name in the certificate. A stored binding may give a role to the user's name,
 * and then any certificate with that name gets that role. If that would give more than was asked
 * for, the credential's id is added to the name. */
static const char *choose_name(struct access_session *s, const struct credential *c,
                               const char **name)
{
    struct arena *a = s->host->arena;
    const struct credential *former = NULL;
    size_t n = 0;
    const char *error = access_list_unlisted(s, c->user, &former, &n);
    *name = c->user;
    for (size_t i = 0; i < n; i++) {
        if (!str_eq(former[i].role, c->role) || c->namespace[0] != '\0') {
            *name = str_printf(a, "%s#%s", c->user, c->id);
            words_addf(a, s->notes,
                       "The binding %s gives its role to every certificate of that user, so this "
                       "one has the name %s.",
                       binding_name(a, &former[i]), *name);
            break;
        }
    }
    return error;
}

/* The URL for a kubeconfig. If the cluster has no endpoint, it is this server's own, because any
 * other server may be down. */
static const char *url_for_people(struct access_session *s)
{
    struct arena *a = s->host->arena;
    struct host_identity identity;
    const struct server_entry *own = host_identity_load(a, s->host, &identity) == NULL
                                         ? record_server(s->record, identity.name)
                                         : NULL;
    return own != NULL && own->url[0] != '\0' && endpoint_host(a, s->record) == NULL
               ? own->url
               : str_or(record_public_url(a, s->record), s->urls[0]);
}

static const char *sign(struct access_session *s, const struct credential *c, const char *name,
                        int days, const char **kubeconfig)
{
    struct arena *a = s->host->arena;
    const struct pki_certificate terms = {.stem = c->user,
                                          .issuer_stem = datadir_path(a, s->host, "authority/ca"),
                                          .usage = "clientAuth",
                                          .days = days};
    struct tls_subject subject =
        tls_subject_of(tls_pem_private_key(pki_make_rsa_key(a, NULL)),
                       str_printf(a, ACCESS_GROUP "%s", c->id), name, NULL);
    struct slice certificate = {0};
    struct err_ctx ec = {{0}};
    enum err e = pki_sign(a, &terms, &subject, &certificate, &ec);
    const char *error = e == OK ? NULL : str_copy(a, ec.text);
    *kubeconfig =
        authority_kubeconfig(a, s->host, url_for_people(s), str_quote(a, c->user), c->namespace,
                             certificate, tls_pem_of_key(a, subject.key), &error);
    tls_subject_deinit(&subject);
    return error;
}

/* Checks the user, role and namespace. *namespace is set to the Namespace object only if that has
 * to be passed to confine. */
static const char *check_invitation(struct access_session *s, const struct credential *c,
                                    struct val **namespace)
{
    struct arena *a = s->host->arena;
    const char *error = access_check_user(c->user);
    if (error != NULL) {
        return error;
    }
    if (c->role[0] == '\0' || !name_is_valid(NAME_PATH_SEGMENT, c->role)) {
        return "a role's name must not be empty, or contain \"/\" or \"%\"";
    }
    if (c->namespace[0] != '\0' && !name_is_valid(NAME_DNS_LABEL, c->namespace)) {
        return str_printf(a, "%s is not the name of a namespace", str_quote(a, c->namespace));
    }
    error = read_record(s);
    if (error != NULL) {
        return error;
    }
    error = access_call(s, "GET", kube_path_of(a, KUBE_RESOURCE(clusterroles), "", c->role), NULL)
                .error;
    if (error != NULL || c->namespace[0] == '\0') {
        return error;
    }
    const struct api_reply reply =
        access_call(s, "GET", kube_path_of(a, KUBE_RESOURCE(namespaces), "", c->namespace), NULL);
    bool stays = str_eq(c->role, "view") || str_eq(c->namespace, "kube-system");
    *namespace = stays ? NULL : reply.object;
    return reply.code == 404
               ? str_printf(a, "%s: run `kubectl create namespace %s`", reply.error, c->namespace)
               : reply.error;
}

static void note_terms(struct access_session *s, const struct access_list *list,
                       const struct credential *c)
{
    struct arena *a = s->host->arena;
    for (size_t i = 0; i < list->n_credentials; i++) {
        const struct credential *other = &list->credentials[i];
        if (str_eq(other->user, c->user) && !str_eq(other->id, c->id) &&
            other->expires_s > pki_now_s()) {
            words_addf(a, s->notes, "The earlier kubeconfig %s with the role %s is not revoked.",
                       other->id, other->role);
        }
    }
    if (warning_of(c) != NULL) {
        words_addf(a, s->notes, "Warning: %s.", warning_of(c));
    }
    words_addf(a, s->notes, "To revoke it: pintle-kube revoke%s %s", datadir_flag(a, s->host),
               c->id);
}

/* The private key leaves this process only after the last step has succeeded. So if the command
 * ends earlier, nobody can use what it has stored. */
const char *invite_person(struct access_session *s, struct credential wanted, int64_t life_s,
                          const char **kubeconfig)
{
    int64_t days = (life_s + PKI_DAY_S - 1) / PKI_DAY_S;
    wanted.id = random_word(s->host->arena, CREDENTIAL_ID_BYTES);
    wanted.expires_s = pki_now_s() + days * PKI_DAY_S;
    const char *error = NULL;
    wanted.authority = pki_fingerprint(
        s->host->arena, datadir_read(s->host->arena, s->host, "authority/ca.crt", &error));
    if (error != NULL) {
        return error;
    }
    struct val *namespace = NULL;
    error = check_invitation(s, &wanted, &namespace);
    if (error != NULL) {
        return error;
    }
    const char *name = NULL;
    error = choose_name(s, &wanted, &name);
    if (error != NULL) {
        return error;
    }
    error = sign(s, &wanted, name, (int)days, kubeconfig);
    if (error != NULL) {
        return error;
    }
    const struct access_list *list = NULL;
    error = access_exchange(s, &(struct access_change){.add = wanted}, &list).error;
    if (error != NULL) {
        return error;
    }
    error = access_set_subject(s, &wanted, true);
    if (error == NULL && namespace != NULL) {
        error = confine(s, namespace);
    }
    if (error != NULL) {
        (void)!revoke_id(s, wanted.id); /* if this fails, nobody has the key for what is left */
        return error;
    }
    note_terms(s, list, &wanted);
    return NULL;
}
