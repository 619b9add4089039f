/* access.c - credentials are revoked at random, and no restore lets them in again.
 *
 * A host knows a revocation if its store had it when a restore or the supervisor set that store
 * aside, or if its server has run with it for some seconds. From then on its API has to refuse the
 * subject, in whichever history, until an operator lets it in again. What a store admits is read
 * from its rows here, without the product's code. */
#include "api/kube/identity/identity.h"
#include "tests/cluster/hosts/sim/api.h"

#define SUBJECTS_MAX 64u /* sets of them are bits */
#define LOOK_MS 3000u
#define CREDENTIALS "/pintle/v1/credentials"
#define HOLDERS "/pintle/hosts/"
#define TOKENS "/api/v1/namespaces/kube-system/secrets"
#define TOKEN_KEY "/registry/secrets/kube-system/bootstrap-token-%s"

enum kind { KUBECONFIG, TOKEN, USER, HOST };

static struct subject {
    enum kind kind;
    const char *name, *key;
} subjects[SUBJECTS_MAX] = {{KUBECONFIG, "laptop", ""},
                            {KUBECONFIG, "phone", ""},
                            {TOKEN, "abcdef", ""},
                            {USER, "kim", ""}};
static size_t n_subjects = 4;

static struct knowledge {
    uint64_t revoked;
    const struct cluster_record *record; /* of the history in which it has last learnt any */
} known[HOSTS];

static uint64_t ever_revoked, let_in;
static const char *first_cluster = "";
static bool has_chosen; /* an operator has typed --backup-access */
static struct rng rng;  /* of its own, so that a seed keeps the events of its storm */

static uint64_t bit(const struct subject *s)
{
    return UINT64_C(1) << (s - subjects);
}

#define EACH_SUBJECT(s) for (const struct subject *s = subjects; (s) < subjects + n_subjects; (s)++)

/* --- the operator --- */

void access_set_up(void)
{
    rng.state = sim.seed * 3;
    first_cluster = judge_state(sim.hosts)->record->id;
    EACH_SUBJECT(s)
    {
        const char *add = s->kind == TOKEN ? "{\"metadata\":{\"name\":\"bootstrap-token-"
                                           : "{\"add\":{\"user\":\"ann\",\"id\":\"";
        sim_require(s->kind == USER ||
                        operator_call(sim.hosts, "POST", s->kind == TOKEN ? TOKENS : CREDENTIALS,
                                      str_printf(sim.arena, "%s%s\"}}", add, s->name)),
                    sim.hosts, "a credential can be made");
    }
}

void access_revoke(struct task *task, void *arg)
{
    struct sim_host *h = &sim.hosts[rng_below(&rng, HOSTS)];
    const char *const changes[] = {"{\"revokeID\":\"laptop\"}", "{\"revokeID\":\"phone\"}",
                                   "{\"barUser\":\"kim\"}",     "{\"barUser\":\"kim\"}",
                                   "{\"unbarUser\":\"kim\"}",   NULL};
    const char *change = changes[rng_below(&rng, ARRAY_LEN(changes))];
    operator_call(h, change != NULL ? "POST" : "DELETE",
                  change != NULL ? CREDENTIALS : TOKENS "/bootstrap-token-abcdef",
                  str_or(change, ""));
}

const char *access_any_choice(void)
{
    bool chooses = rng_below(&rng, 10) == 0;
    has_chosen |= chooses;
    return chooses ? " --backup-access" : "";
}

/* --- the judge --- */

static bool store_admits(const struct data *data, const struct subject *s)
{
    const struct row *row =
        data_get(data, s->kind == HOST    ? str_printf(sim.arena, HOLDERS "%s", s->name)
                       : s->kind == TOKEN ? str_printf(sim.arena, TOKEN_KEY, s->name)
                                          : "/pintle/access");
    if (s->kind == HOST || s->kind == TOKEN) {
        return s->kind == HOST ? row == NULL || str_eq(row->value, s->key) : row != NULL;
    }
    bool is_named = row != NULL && strstr(row->value, str_quote(sim.arena, s->name)) != NULL;
    return is_named == (s->kind == KUBECONFIG);
}

static void note_former_holders(const struct data *before, const struct data *data)
{
    for (size_t i = 0; i < before->n_rows && n_subjects < SUBJECTS_MAX; i++) {
        const struct row *old = before->rows[i];
        if (!str_starts(old->key, HOLDERS) || strchr(old->key, '+') != NULL ||
            old->value[0] == '\0') {
            continue;
        }
        const struct row *now = data_get(data, old->key);
        bool is_new = now != NULL && !str_eq(now->value, old->value);
        EACH_SUBJECT(s)
        {
            is_new = is_new && (s->kind != HOST || !str_eq(s->key, old->value) ||
                                !str_eq(s->name, old->key + strlen(HOLDERS)));
        }
        if (is_new) {
            subjects[n_subjects++] = (struct subject){HOST, old->key + strlen(HOLDERS), old->value};
        }
    }
}

void access_note_commit(const struct data *before, struct data *data)
{
    note_former_holders(before, data);
    EACH_SUBJECT(s)
    {
        bool admits = store_admits(data, s);
        if (admits != store_admits(before, s)) {
            data->revoked = admits ? data->revoked & ~bit(s) : data->revoked | bit(s);
            let_in |= admits ? ever_revoked & bit(s) : 0;
            ever_revoked |= data->revoked;
        }
    }
}

void access_learn(const struct sim_host *h, const struct data *data)
{
    struct knowledge *own = &known[h - sim.hosts];
    const struct cluster_record *record = data != NULL ? data->log->record : NULL;
    if (record == NULL || (own->record != NULL && !str_eq(own->record->id, record->id))) {
        *own = data == NULL ? (struct knowledge){0} : *own;
        return;
    }
    if (own->record != NULL && has_chosen && own->record->epoch < record->history.access_epoch) {
        own->revoked = 0;
    }
    /* The oldest history counts, so that --backup-access excuses all of a mixture. */
    if (own->revoked == 0 || record->epoch < own->record->epoch) {
        own->record = record;
    }
    own->revoked |= data->revoked;
}

/* It passes the server's real filter, as a request does after its authentication. */
static int ask_filter(struct kube_serve *serve, const struct subject *s, struct arena *a)
{
    struct kube_request r = {.server = &serve->server, .task = sim.task, .arena = a};
    struct val *user = val_new_map(a);
    static const char *const prefixes[] = {
        [KUBECONFIG] = "", [TOKEN] = "system:bootstrap:", [USER] = "", [HOST] = "system:node:"};
    val_set_str(a, user, "username", str_printf(a, "%s%s", prefixes[s->kind], s->name));
    val_append_str(a, user, "groups", s->kind == HOST ? "system:nodes" : "people");
    if (s->kind == HOST || s->kind == KUBECONFIG) {
        val_append_str(a, user, "groups",
                       s->kind == HOST ? str_printf(a, "pintle:key:%s", s->key)
                                       : str_printf(a, "pintle:credential:%s", s->name));
    }
    val_push(val_put(a, val_ensure(a, user, "extra", VAL_MAP),
                     "authentication.kubernetes.io/credential-id", val_new_list(a)),
             val_new_str(a, "X509SHA256=0"));
    r.user = kube_user_from_val(user);
    if (s->kind == TOKEN && !store_admits(sim.process->host->member->image.data, s)) {
        return 401;
    }
    const struct kube_status *failure = serve->config.filters.verify(serve->config.filters.arg, &r);
    return failure != NULL ? failure->code : 200;
}

/* A server that is a member has all keys anyway, and takes its name back. */
static bool is_members_name(const struct data *data, const struct subject *s)
{
    bool is = str_eq(judge_state(sim.process->host)->identity.name, s->name);
    const struct row *row = data_get(data, RECORD_KEY);
    const struct server_entry *entry =
        record_server(record_parse(sim.arena, slice_str(row != NULL ? row->value : "")), s->name);
    return is || (entry != NULL && data_member(data, strtoull(entry->member, NULL, 16)) != NULL);
}

void access_watch(struct task *task, void *arg)
{
    const struct sim_host *h = sim.process->host;
    const struct knowledge *own = &known[h - sim.hosts];
    const struct data *seen = NULL;
    do {
        const struct data *data = h->member->image.data;
        const struct cluster_record *record = data->log->record;
        bool counts = own->record != NULL && str_eq(own->record->id, record->id) &&
                      !(has_chosen && own->record->epoch < record->history.access_epoch);
        struct arena *a = xarena_create(0);
        EACH_SUBJECT(s)
        {
            if (counts && (own->revoked & ~let_in & bit(s)) != 0) {
                let_in |= s->kind == HOST && is_members_name(data, s) ? bit(s) : 0;
                sim_require(ask_filter(arg, s, a) != 200 || (let_in & bit(s)) != 0, h,
                            "nothing revoked is admitted after a restore, as %s is", s->name);
            } else if (s->kind == KUBECONFIG && str_eq(record->id, first_cluster) &&
                       store_admits(data, s) && (ever_revoked & bit(s)) == 0) {
                sim_require(ask_filter(arg, s, a) != 401 || (ever_revoked & bit(s)) != 0, h,
                            "a kubeconfig that nobody has revoked is admitted");
            }
        }
        arena_destroy(&a);
        if (seen != NULL && sim.stall_rate == 0) {
            access_learn(h, seen);
        }
        seen = sim.stall_rate == 0 ? data : NULL;
    } while (task_sleep(task, LOOK_MS));
}
