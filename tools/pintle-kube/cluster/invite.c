/* invite.c - the command `invite`: a token for a host, or a kubeconfig for a person. */
#include <openssl/rand.h>
#include <stdio.h>

#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/object/well_known.h"
#include "api/tls/issue.h"
#include "controllers/frame/action.h"
#include "controllers/hosts/endpoint.h"
#include "controllers/hosts/token.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/authority.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

#define ALPHABET "abcdefghijklmnopqrstuvwxyz0123456789"
#define ID_BYTES 6u
#define SECRET_BYTES 16u
#define HOUR_S 3600
#define RBAC "rbac.authorization.k8s.io"

static const struct flag flags[] = {
    {"server", 0, FLAG_BOOL, NULL, "invite servers; their token gives full access to the cluster"},
    {"user", 0, FLAG_STRING, NULL, "print a kubeconfig for this person instead"},
    {"role", 0, FLAG_STRING, "view", "the ClusterRole of --user, such as edit or cluster-admin"},
    {"ttl", 0, FLAG_DURATION, NULL,
     "how long it is valid (default 24h; 1h for servers; a year for a person, in whole days)"},
    {0},
};

struct invitation {
    struct program *program;
    struct kube_client client;
    const char *const *urls; /* at which other hosts reach the servers */
};

static struct api_reply call(struct invitation *i, const char *method, const char *path,
                             const struct val *body)
{
    struct program *p = i->program;
    return cluster_call(&i->client, p->task, p->arena, cluster_urls(p->arena, &p->host), method,
                        path, body);
}

static int64_t life_s(const struct program *p, int64_t usual_s)
{
    int64_t given_s = (int64_t)option_duration_ms(p->flags, "ttl") / 1000;
    options_check(option_given(p->flags, "ttl") && given_s == 0 ? "--ttl must be at least 1s"
                                                                : NULL);
    return given_s != 0 ? given_s : usual_s;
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

static void invite_host(struct invitation *i, const char *role)
{
    struct program *p = i->program;
    struct arena *a = p->arena;
    const char *id = random_word(a, ID_BYTES);
    const char *secret = random_word(a, SECRET_BYTES);
    const struct join_token token = {
        .role = role,
        .secret = str_printf(a, "%s.%s", id, secret),
        .proof = str_eq(role, "server") ? keys_proof(a, &p->host, id) : "-",
        .expires_s = pki_now_s() + life_s(p, str_eq(role, "server") ? HOUR_S : PKI_DAY_S),
        .fingerprint = pki_fingerprint(a, slice_str(authority_certificates(a, &p->host))),
        .urls = i->urls,
    };
    options_check(token.proof == NULL || token.fingerprint == NULL ? "authority/ lacks the CA"
                                                                   : NULL);
    const char *expiry = timestamp_text(a, token.expires_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS);
    const char *name = str_printf(a, "bootstrap-token-%s", id);
    const char *const data[][2] = {
        {"token-id", id},
        {"token-secret", secret},
        {"expiration", expiry},
        {"usage-bootstrap-authentication", "true"},
        {"auth-extra-groups", str_printf(a, JOIN_GROUP "%s", role)},
    };
    struct val *object = val_new_map(a);
    val_set_str(a, object, "metadata.name", name);
    val_set_str(a, object, "type", SECRET_TYPE_BOOTSTRAP_TOKEN);
    for (size_t k = 0; k < ARRAY_LEN(data); k++) {
        val_add(val_ensure(a, object, "stringData", VAL_MAP), data[k][0],
                val_new_str(a, data[k][1]));
    }
    options_check(
        call(i, "POST", kube_path_of(a, KUBE_RESOURCE(secrets), "kube-system", ""), object).fault);
    (void)fprintf(stderr,
                  "Run this as root on each new %s, until %s.\n"
                  "To revoke it: kubectl -n kube-system delete secret %s\n",
                  role, expiry, name);
    printf("pintle-kube up --join %s\n", join_token_text(a, &token));
}

static void grant(struct invitation *i, const char *user, const char *role)
{
    struct arena *a = i->program->arena;
    options_check(
        call(i, "GET", kube_path_of(a, KUBE_RESOURCE(clusterroles), "", role), NULL).fault);
    struct val *binding = val_new_map(a);
    const char *name = str_printf(a, "pintle:user:%s:%s", user, role);
    val_set_str(a, binding, "metadata.name", name);
    val_set_str(a, binding, "roleRef.apiGroup", RBAC);
    val_set_str(a, binding, "roleRef.kind", "ClusterRole");
    val_set_str(a, binding, "roleRef.name", role);
    struct val *subject = val_push(val_ensure(a, binding, "subjects", VAL_LIST), val_new_map(a));
    val_set_str(a, subject, "kind", "User");
    val_set_str(a, subject, "name", user);
    const struct api_reply reply =
        call(i, "POST", kube_path_of(a, KUBE_RESOURCE(clusterrolebindings), "", ""), binding);
    options_check(reply.code == 409 ? NULL : reply.fault);
    (void)fprintf(stderr, "To take the role away: kubectl delete clusterrolebinding %s\n", name);
}

static void invite_person(struct invitation *i, const char *user)
{
    struct program *p = i->program;
    struct arena *a = p->arena;
    const char *role = flag_text(p->flags, "role");
    if (str_starts(user, "system:") || role[0] == '\0' || !name_is_valid(NAME_PATH_SEGMENT, user) ||
        !name_is_valid(NAME_PATH_SEGMENT, role)) {
        options_fail(
            "--user and --role need names without \"/\" and \"%%\", and the user's must not "
            "begin with \"system:\"");
    }
    const struct pki_certificate terms = {
        .stem = user,
        .issuer_stem = datadir_path(a, &p->host, "authority/ca"),
        .usage = "clientAuth",
        .days = (int)((life_s(p, 365 * PKI_DAY_S) + PKI_DAY_S - 1) / PKI_DAY_S),
    };
    struct tls_subject subject = tls_subject_of(EVP_EC_gen("P-256"), NULL, user, NULL);
    struct slice certificate = {0};
    struct err_ctx ec = {{0}};
    options_require(pki_sign(a, &terms, &subject, &certificate, &ec), &ec);
    grant(i, user, role);
    const char *url = i->urls[0] != NULL ? i->urls[0] : cluster_urls(a, &p->host)[0];
    printf("%s", authority_kubeconfig(a, &p->host, url, str_quote(a, user), certificate,
                                      tls_pem_of_key(a, subject.key)));
    tls_subject_deinit(&subject);
}

static void run_invite(struct program *p)
{
    struct arena *a = p->arena;
    struct invitation i = {.program = p};
    const char *user = option_text(p->flags, "user");
    if (user != NULL ? option_on(p->flags, "server")
                     : option_given(p->flags, "role") || option_given(p->flags, "user")) {
        options_fail("give --server, or --user with a name and perhaps --role");
    }
    options_check(cluster_connect(p->arena, &p->host, &i.client));
    options_check(!datadir_has(a, &p->host, "authority/sa.key") ? "run this on a server" : NULL);
    const struct api_reply status = call(&i, "GET", ROUTE_STATUS, NULL);
    options_check(status.fault);
    const struct val *record = val_at(status.object, "record");
    const struct cluster_record *typed = record_decode(a, record);
    i.urls =
        user != NULL ? STRINGS(record_public_url(a, typed)) : record_search_urls(a, typed, NULL);
    if (user != NULL) {
        invite_person(&i, user);
    } else if (i.urls[0] == NULL || !val_has(record, "podRanges")) {
        options_fail("other hosts cannot reach this cluster: give this host a network address, and "
                     "start it with `pintle-kube up`");
    } else {
        invite_host(&i, option_on(p->flags, "server") ? "server" : "worker");
    }
    kube_client_deinit(&i.client);
}

static const struct option_group own_options = {.flags = flags};
static const struct option_group *const groups[] = {&own_options, &home_options, NULL};

const struct kube_command invite_command = {
    .name = "invite",
    .summary = "Print the command that adds a worker or a server, or a person's kubeconfig.",
    .options = groups,
    .run = run_invite,
    .brief = true,
};
