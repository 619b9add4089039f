/* join.c - TRANSITION: the order of a join's steps, until controllers/hosts decides it. */
#include "tools/lib/host/join.h"

#include "tools/cli/flags.h"
#include "tools/lib/host/keys.h"
#include "tools/lib/host/networks.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

static void check_directory(struct program *p, const struct join_token *token,
                            struct enrolment host)
{
    struct arena *a = p->arena;
    const char *own =
        datadir_has(a, &p->host, "authority/ca.crt") ? "authority/ca.crt" : DATADIR_CA;
    if ((datadir_has(a, &p->host, own) || datadir_has_store(a, &p->host)) &&
        !join_trusts(a, &p->host, token)) {
        options_fail("this host belongs to another cluster; `pintle-kube reset` takes it out");
    }
    if (str_eq(token->role, "worker") &&
        (host.is_server || datadir_has(a, &p->host, "authority"))) {
        options_fail(
            "this host is a server, and the token is for a worker; run `pintle-kube reset` first");
    }
}

/* The process list would show the token for as long as `up` runs. */
const struct join_token *join_take_token(struct program *p)
{
    struct join_token *token = xarena_alloc(p->arena, sizeof(*token));
    const char *word = flag_text(p->flags, "join");
    options_check(join_token_parse(p->arena, word, token));
    memset((char *)(uintptr_t)word, '*', strlen(word));
    check_directory(p, token, home_enrolment(p->arena, p));
    return token;
}

void join_follow_record(struct arena *a, struct program *p, const struct val *record)
{
    const struct val *copy = home_record(a, p);
    if (copy != NULL && val_int(record, "epoch") > val_int(copy, "epoch") &&
        datadir_has_store(a, &p->host)) {
        log_warn(p->log,
                 "the cluster was restored; this server keeps its data aside and joins again",
                 F_STR("path", home_set_store_aside(a, p)));
    }
    if (copy == NULL || tree_record_is_newer(record, copy)) {
        options_check(tree_record_save(a, datadir_path(a, &p->host, DATADIR_RECORD), record));
    }
}

void join_cluster(struct program *p, const struct join_token *token)
{
    struct arena *a = p->arena;

    const struct enrolment before = home_enrolment(a, p);

    const struct enrolment host = {
        before.name != NULL ? before.name : up_choose_name(p, options_given(a, p->flags), true),
        str_eq(token->role, "server")};
    struct join_call call = {.token = token,
                             .name = host.name,
                             .address = plane_own_address(a, p, NULL),
                             .may_move = !option_given(p->flags, "advertise-address")};
    const char *fault = join_ask(a, &p->host, &call);
    const struct val *request = call.request;
    const struct val *answer = call.answer;
    if (call.moved) {
        option_give(p->flags, "advertise-address", call.address);
        p->host.config.addresses = host_config_of(p).addresses;
    }
    if (fault != NULL && before.name != NULL && before.is_server == host.is_server) {
        log_warn(p->log, "going on without the token, since this host has joined before",
                 F_STR("error", fault));
        return;
    }
    if (fault != NULL) {
        options_fail("%s%s", fault,
                     before.name != NULL ? "\n`pintle-kube up` starts this host as a worker again."
                                         : "");
    }
    if (before.name == NULL && !datadir_has_store(a, &p->host) && p->host.config.runs_node) {
        options_check(ranges_check_host(a, call.record, networks_of_host(a)));
    }
    options_check(credentials_keep(a, &p->host, request, answer));
    join_follow_record(a, p, val_at(answer, "record"));
    options_check(host.is_server && !before.is_server
                      ? keys_unpack(a, &p->host, val_at(answer, "keys"))
                      : NULL);
    home_enrol(p, host);
    log_info(p->log, "joined the cluster", F_STR("name", host.name), F_STR("role", token->role));
}
