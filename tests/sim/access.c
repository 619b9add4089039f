/* access.c - see access.h. */
#include "tests/sim/access.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/mem.h"
#include "engine/auth.h"
#include "raft/member/internal.h"

#define N_GUARDED_KEYS 4u
#define ROOT "root"
#define READER "reader"

/* The set-up, in its order. Each user has a role of the same name. A step is proposed again and
 * again until the model has seen it committed, and a repeated step changes nothing. */
enum step_kind { ADD_USER, ADD_ROLE, GRANT_ROLE, ENABLE };
static const struct step {
    enum step_kind kind;
    const char *name;
} steps[] = {{ADD_USER, ROOT},   {ADD_ROLE, ROOT},     {GRANT_ROLE, ROOT}, {ADD_USER, READER},
             {ADD_ROLE, READER}, {GRANT_ROLE, READER}, {ENABLE, ""}};

static uint8_t guarded_keys[N_GUARDED_KEYS] = {'0', '1', '2', '3'};

static void *create(struct arena *arena, const ProtobufCMessageDescriptor *type)
{
    void *message = arena_alloc(arena, type->sizeof_message);
    ASSERT(message != NULL);
    protobuf_c_message_init(type, message);
    return message;
}

static void draw_step(const struct step *step, struct arena *arena,
                      Etcdserverpb__InternalRaftRequest *r)
{
    char *name = (char *)step->name;
    switch (step->kind) {
    case ADD_USER:
        r->auth_user_add = create(arena, &etcdserverpb__auth_user_add_request__descriptor);
        r->auth_user_add->name = name;
        r->auth_user_add->options = create(arena, &authpb__user_add_options__descriptor);
        r->auth_user_add->options->no_password = true;
        return;
    case ADD_ROLE:
        r->auth_role_add = create(arena, &etcdserverpb__auth_role_add_request__descriptor);
        r->auth_role_add->name = name;
        return;
    case GRANT_ROLE:
        r->auth_user_grant_role =
            create(arena, &etcdserverpb__auth_user_grant_role_request__descriptor);
        r->auth_user_grant_role->user = name;
        r->auth_user_grant_role->role = name;
        return;
    case ENABLE:
        r->auth_enable = create(arena, &etcdserverpb__auth_enable_request__descriptor);
        return;
    }
}

static bool is_step(const struct step *step, const Etcdserverpb__InternalRaftRequest *r)
{
    switch (step->kind) {
    case ADD_USER:
        return r->auth_user_add != NULL && strcmp(r->auth_user_add->name, step->name) == 0;
    case ADD_ROLE:
        return r->auth_role_add != NULL && strcmp(r->auth_role_add->name, step->name) == 0;
    case GRANT_ROLE:
        return r->auth_user_grant_role != NULL &&
               strcmp(r->auth_user_grant_role->user, step->name) == 0;
    case ENABLE:
        return r->auth_enable != NULL;
    }
    UNREACHABLE();
}

void access_draw(struct node *n, struct arena *arena, Etcdserverpb__InternalRaftRequest *request)
{
    const struct model_access *now = &node_model(n)->access;
    if (now->n_steps < ARRAY_LEN(steps)) {
        draw_step(&steps[now->n_steps], arena, request);
        return;
    }
    uint64_t i = rng_below(&n->sim->rng, N_GUARDED_KEYS);
    const ProtobufCBinaryData key = {1, &guarded_keys[i]};
    if ((now->readable >> i & 1U) != 0) {
        request->auth_role_revoke_permission =
            create(arena, &etcdserverpb__auth_role_revoke_permission_request__descriptor);
        request->auth_role_revoke_permission->role = READER;
        request->auth_role_revoke_permission->key = key;
    } else {
        request->auth_role_grant_permission =
            create(arena, &etcdserverpb__auth_role_grant_permission_request__descriptor);
        request->auth_role_grant_permission->name = READER;
        request->auth_role_grant_permission->perm = create(arena, &authpb__permission__descriptor);
        request->auth_role_grant_permission->perm->key = key;
    }
}

void access_sign(const struct sim *s, Etcdserverpb__RequestHeader *header)
{
    if (s->set.authenticates) {
        header->username = ROOT;
        header->auth_revision = UINT64_MAX; /* no change of rights makes it outdated */
    }
}

bool access_refuses(const struct model *m, const Etcdserverpb__InternalRaftRequest *request)
{
    if (m->access.n_steps < ARRAY_LEN(steps) || request->lease_revoke == NULL ||
        request->header->username[0] != '\0') {
        return false;
    }
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        const struct model_event *e = model_at(m, key, m->revision);
        if (e != NULL && e->lease == request->lease_revoke->id) {
            return true;
        }
    }
    return false;
}

static unsigned bit_of(ProtobufCBinaryData key)
{
    return 1U << (key.data[0] - guarded_keys[0]);
}

void access_execute(struct model *m, const Etcdserverpb__InternalRaftRequest *request)
{
    struct model_access *access = &m->access;
    if (access->n_steps < ARRAY_LEN(steps) && is_step(&steps[access->n_steps], request)) {
        access->n_steps++;
    } else if (request->auth_role_grant_permission != NULL) {
        access->readable |= bit_of(request->auth_role_grant_permission->perm->key);
    } else if (request->auth_role_revoke_permission != NULL) {
        access->readable &= ~bit_of(request->auth_role_revoke_permission->key);
    }
}

void access_judge(struct node *n)
{
    struct sim *s = n->sim;
    if (!s->set.authenticates || s->violated) {
        return;
    }
    struct engine *engine = member_engine(n->m);
    uint64_t index = engine_applied_index(engine);
    const struct model_access *then = &node_model(n)->log[index].access;
    bool is_enabled = then->n_steps == ARRAY_LEN(steps);
    const struct auth_identity reader = {READER, UINT64_MAX};
    for (unsigned i = 0; i < N_GUARDED_KEYS; i++) {
        bool grants = auth_check(engine_auth(engine), &reader, DEMAND_READ,
                                 slice_of(&guarded_keys[i], 1), (struct slice){0}) == OK;
        if (grants != (!is_enabled || (then->readable >> i & 1U) != 0)) {
            sim_violation(s, "permissions", "%s %s key %u at entry %" PRIu64 ", unlike the model",
                          n->name, grants ? "grants" : "denies", i, index);
        }
    }
    s->stats.paused_checks += is_enabled && n->m->work.job.is_paused;
}
