/* up.c - the command `up`: merge its flags with the kept ones, then plan, check and apply. */
#include "cluster/up/act/up.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/kube/object/names.h"
#include "base/files.h"
#include "base/linked.h"
#include "base/local_address.h"
#include "base/shell_word.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/privileges.h"
#include "cluster/members/act/join.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/status/act/inspect.h"
#include "cluster/system/install.h"
#include "cluster/up/act/close_directory.h"
#include "cluster/up/act/flags_file.h"
#include "cluster/up/kept_flags.h"
#include "node/kubelet/host/address.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/settings.h"
#include "tools/pintle-kube/cluster/up_manifests.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/guesses.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/dirs.h"
#include "tools/pintle/sd_notify.h"

#define OVERRIDE "--hostname-override="

const char *up_choose_name(struct program *p, const struct val *saved_flags, bool takes_name_flag)
{
    struct arena *a = p->arena;
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, HOST_NAME_MAX); /* an empty name is refused below */
    const char *name = takes_name_flag ? option_text(p->flags, OPT_NAME) : NULL;
    STRINGS_EACH (word, flags_file_node_words(a, saved_flags)) {
        name = name == NULL && str_starts(*word, OVERRIDE) ? *word + strlen(OVERRIDE) : name;
    }
    name = str_lower(a, str_trim(a, name != NULL ? name : host));
    if (!name_is_valid(NAME_DNS_SUBDOMAIN, name) || str_eq(name, "localhost")) {
        options_fail("%s cannot be a host's name: give a DNS name with --name", str_quote(a, name));
    }
    return name;
}

static const char *const *words_of_file(const struct flag_set *model, const char *path)
{
    struct flag_set *set = options_like(model, NULL);
    options_read_file(set, path);
    return options_words(set->arena, set);
}

/* Manifests that someone has named in that file would be applied at every boot. */
static const char *const *kept_words(const struct flag_set *set)
{
    const char *path = path_join(set->arena, flag_text(set, OPT_DATA_DIR), DATADIR_FLAGS);
    const char *error = NULL;
    const struct host host = {.config.data_dir = flag_text(set, OPT_DATA_DIR)};
    bool exists = datadir_find(set->arena, &host, DATADIR_FLAGS, &error);
    options_check(error);
    return exists ? kept_flags_drop(set->arena, words_of_file(set, path), STRINGS("manifests"))
                  : NULL;
}

/* The command line counts before --config, and that before the kept flags. */
static void merge_flags(struct flag_set *set)
{
    struct arena *a = set->arena;
    const char *const *words = options_words(a, set);
    if (option_text(set, OPT_CONFIG) != NULL) {
        guess_check_file(set, option_text(set, OPT_CONFIG));
        words = kept_flags_merge(a, words_of_file(set, option_text(set, OPT_CONFIG)), words);
    }
    const struct flag_set *given = options_like(set, words);
    datadir_require_access(given);
    STRINGS_EACH (key, option_list(given, OPT_UNSET)) {
        if (!flags_find(set, kept_flag_name(a, *key), &(size_t){0})) {
            options_fail("--unset: there is no flag %s", str_quote(a, kept_flag_name(a, *key)));
        }
    }
    const struct flag_set *merged = options_like(set, bucket_merge_flags(given, kept_words(given)));
    memcpy(set->values, merged->values, sizeof(set->values));
    guess_check_disable(set);
}

static struct val *tree_of(const struct program *p, const char *const *words)
{
    return options_given(p->arena, options_like(p->flags, words));
}

/* These conditions are older than the kept flags, so no host that has run can fail them. */
static void check_flags(struct program *p)
{
    options_check(option_on(p->flags, OPT_CREATE_AUTHORITY) || option_given(p->flags, OPT_CHECK)
                      ? "--create-authority and --check are flags of `server`; see --dry-run"
                      : NULL);
    bucket_check_flags(p);
    if (plane_store_flag(p, "--wal-dir=") != NULL || plane_store_flag(p, "--data-dir=") != NULL) {
        options_fail("restores and joins need the whole store in %s: mount a disk there instead",
                     datadir_path(p->arena, &p->host, "store"));
    }
    options_check(p->host.config.runs_node && geteuid() != 0
                      ? "running pods needs root: use sudo, or give --node=false"
                      : NULL);
}

/* At a terminal the token is one pasted line. The path /dev/stdin is not used, because under sudo
 * the process may lack the permission to open it. */
static const char *read_input(struct arena *a)
{
    char *text = xarena_calloc(a, JOIN_TOKEN_BYTES_MAX + 1, 1);
    if (isatty(STDIN_FILENO)) {
        (void)fputs("Paste the token: ", stderr);
        (void)!fgets(text, JOIN_TOKEN_BYTES_MAX, stdin);
    } else {
        (void)!fread(text, 1, JOIN_TOKEN_BYTES_MAX, stdin);
    }
    options_check(ferror(stdin) ? file_error(a, "read", "standard input") : NULL);
    return text;
}

static const struct join_token *read_token(struct program *p)
{
    const char *text = flag_text(p->flags, OPT_JOIN);
    if (option_on(p->flags, OPT_STDIN) || str_eq(text, "-")) {
        text = read_input(p->arena);
    } else if (!option_given(p->flags, OPT_JOIN)) {
        return NULL;
    }
    struct join_token *token = xarena_alloc(p->arena, sizeof(*token));
    options_check(join_token_parse(p->arena, text, token));
    return token;
}

/* The data of `server` becomes that of `up`. Its Node keeps its name, whatever --name says, and the
 * host keeps the address of its member. */
static void name_new_host(struct program *p, struct up_facts *facts, bool joins)
{
    struct arena *a = p->arena;
    bool adopts = !joins && facts->state->has_store;
    facts->request.name =
        up_choose_name(p, options_given(a, p->flags), !adopts || !facts->runs_node);
    if (adopts && facts->request.names_members) {
        (void)plane_member_of(p); /* it refuses a malformed list */
        const char *const *addresses = p->host.config.addresses;
        if (addresses != NULL && addresses[0] != NULL) {
            facts->wanted = kept_flags_merge(
                a, STRINGS(str_printf(a, "--advertise-address=%s", addresses[0])), facts->wanted);
        }
    }
}

static struct up_facts gather(struct program *p, const struct join_token *token, bool by_service)
{
    struct arena *a = p->arena;
    struct host_state *state = xarena_alloc(a, sizeof(*state));
    options_check(host_state_load(a, &p->host, state));
    struct up_facts facts = {
        .state = state,
        .request = {.name = state->identity.name,
                    .names_members = option_given(p->flags, OPT_INITIAL_CLUSTER)},
        .kept = kept_flags_lasting(a, kept_words(p->flags)),
        .wanted = kept_flags_lasting(a, options_words(a, p->flags)),
        .requested = p->host.config.requested,
        .runs_node = p->host.config.runs_node,
        .bucket = p->host.config.bucket,
        .by_service = by_service,
    };
    facts.requested.has_nodes = true;
    if (!host_has_joined(state)) {
        name_new_host(p, &facts, token != NULL);
    }
    if (by_service) {
        facts.install = install_survey(a, &p->host, option_on(p->flags, OPT_DOWNGRADE));
    }
    options_check(up_observe(a, &p->host, token, &facts));
    return facts;
}

/* At a boot, an error must not keep the host down. The last good file counts then. */
static void check_registries(struct program *p, const struct up_facts *facts)
{
    bool is_own = runtime_of_host(p->arena, &p->host).kind == RUNTIME_OWN;
    if (is_own && (facts->by_service || !host_has_joined(facts->state))) {
        options_check(registries_check(p->arena, p->host.config.data_dir));
    }
    STRINGS_EACH (
        remark, registries_remarks(p->arena, p->host.config.data_dir, is_own, facts->by_service)) {
        printf("Warning: %s\n", *remark);
    }
}

/* A host that has joined must start without these files, so there only a new URL is checked. */
static void check_bucket_files(struct program *p, const struct up_facts *facts)
{
    const struct val *wanted = tree_of(p, facts->wanted);
    bool is_new =
        !val_equal(val_get(wanted, "backup-url"), val_get(tree_of(p, facts->kept), "backup-url"));
    if (host_has_joined(facts->state) && !(facts->by_service && is_new)) {
        return;
    }
    struct needs needs = {.arena = p->arena};
    needs_of_flags(&needs, wanted);
    LINKED_EACH (need, needs.first) {
        /* Only the service knows the home directory that "~" stands for. */
        if (str_eq(need->source, "--backup-url") && need->path[0] != '~' &&
            access(need->path, R_OK) != 0) {
            options_fail("--backup-url: %s. Copy that file to this host first.",
                         file_error(p->arena, "read", need->path));
        }
    }
}

static const struct findings *check_plan(struct program *p, const struct up_facts *facts,
                                         const struct up_plan *plan)
{
    struct arena *a = p->arena;
    const struct host_state *state = facts->state;
    options_check(plan->steps.refusal);
    options_check(option_given(p->flags, OPT_MANIFESTS) && !plan->is_server
                      ? "--manifests: a worker cannot apply manifests; give the flag on a server"
                      : NULL);
    if (facts->runs_node) {
        check_registries(p, facts);
    }
    if (plan->checks_server) {
        check_bucket_files(p, facts);
        options_check(
            up_check_server(a, &p->host, tree_of(p, plan->flags), plan->course == UP_JOIN));
    }
    /* A boot is not refused, because clients that trust the certificate can still use the API. */
    if (plan->checks_server || (plan->is_server && facts->by_service && !facts->is_healthy)) {
        options_check(
            up_check_certificate(a, &p->host, tree_of(p, plan->flags), plan->course == UP_FOUND));
    }
    const struct findings *findings = NULL;
    options_check(up_smoke_test_survey(a, &p->host, facts, plan, &findings));
    if (plan->checks_node || facts->by_service) {
        options_check(runtime_check(a, &p->host, plan->checks_node));
    }
    if (facts->by_service && plan->is_server && !state->has_store && state->record == NULL) {
        uint16_t port = (uint16_t)option_number(p->flags, OPT_STORE_PORT, 1, UINT16_MAX - 1);
        options_check(service_check_store_unit(a, &p->host, port));
    }
    if (plan->avoided != NULL) {
        log_info(p->log, "a usual range is in use here", F_STR("in-use", plan->avoided));
    }
    return findings;
}

static void print_plan(const struct up_facts *facts, const struct up_plan *plan,
                       const struct up_settings *settings, bool has_manifests)
{
    STRINGS_EACH (note, facts->install.notes) {
        printf("%s\n", *note);
    }
    if (plan->steps.n_steps == 0 && settings->lines == NULL) {
        printf(has_manifests ? "The host itself needs no change.\n" : "Nothing has to change.\n");
        return;
    }
    printf("Plan for the %s %s:\n", plan->is_server ? "server" : "worker", facts->request.name);
    STRINGS_EACH (line, facts->install.lines) {
        printf("  %s\n", *line);
    }
    if (plan->course == UP_FOUND || plan->course == UP_ADOPT) {
        printf("  %s\n", plan->course == UP_FOUND ? "create a cluster"
                                                  : "take over the data of `pintle-kube server`");
    }
    if (facts->runtime_change != NULL) {
        printf("  %s\n", facts->runtime_change);
    }
    STRINGS_EACH (line, plan->changes) {
        printf("  %s\n", *line);
    }
    for (size_t i = 0; i < plan->steps.n_steps; i++) {
        if (plan->steps.steps[i] == UP_RESTART_UNIT && facts->moves_pods) {
            printf("  restart the service and all pods\n");
        } else if (plan->steps.steps[i] == UP_RESTART_UNIT && plan->gives_up_node) {
            printf("  restart the service\n");
        } else if (up_step_text(plan->steps.steps[i]) != NULL) {
            printf("  %s\n", up_step_text(plan->steps.steps[i]));
        }
    }
    if (plan->gives_up_node) {
        printf(
            "  remove this host's pods, with their emptyDir volumes, mounts and network rules\n");
    }
    STRINGS_EACH (line, settings->lines) {
        printf("  %s\n", *line);
    }
}

/* `restore` ends as `up`, and a backup holds no volume. */
static void print_volumes(struct program *p, const struct up_work *work)
{
    struct arena *a = p->arena;
    const char *name = work->facts->request.name;
    const struct cluster_record *before = work->facts->state->record;
    bool is_restored = before != NULL && before->restored;
    LINKED_EACH (volume, inspect_volumes(a, &p->host, is_restored ? NULL : name)) {
        if (!str_eq(volume->node, name)) {
            status_print_volume(a, volume,
                                "is left as it is, because backups hold no volumes. If that host "
                                "is lost, see `pintle-kube status`");
        } else if (!files_exist(volume->path)) {
            status_print_volume(a, volume, "is missing; see `pintle-kube status`");
        } else if (work->plan->gives_up_node || is_restored) {
            status_print_volume(a, volume, "keeps its data");
        }
    }
}

/* The user's ~/.kube/config may be another cluster's, so the copy has a name of its own. */
static void print_success(struct program *p, const struct up_work *work)
{
    bool is_server = work->plan->is_server;
    const char *kubeconfig =
        shell_word(p->arena, datadir_path(p->arena, &p->host, "admin.kubeconfig"));
    printf("The %s %s is up, and starts with this host.\n%s", is_server ? "server" : "worker",
           work->facts->request.name, up_smoke_test_remarks(p->arena, work->findings, false));
    print_volumes(p, work);
    if (work->plan->gives_up_node) {
        printf("Its pods are gone. To have them replaced now, run `kubectl delete node %s`.\n",
               work->facts->request.name);
    }
    if (is_server && !str_in(str_or(getenv("SUDO_UID"), ""), STRINGS("", "0"))) {
        printf("For kubectl without sudo:\n"
               "  mkdir -p ~/.kube\n"
               "  sudo install -m 600 -o \"$(id -u)\" %s ~/.kube/pintle\n"
               "  export KUBECONFIG=~/.kube/pintle\n"
               "With sudo:\n",
               kubeconfig);
    } else if (is_server) {
        printf("Next:\n  export KUBECONFIG=%s\n", kubeconfig);
    } else {
        printf("Next:\n");
    }
    const char *directory = datadir_flag(p->arena, &p->host);
    if (is_server) {
        printf("  pintle-kube invite%s [--server]    adds a host\n", directory);
    }
    printf("  pintle-kube status%s               shows the cluster\n", directory);
}

static struct join_call join_call_of(struct program *p, const char *name,
                                     const struct join_token *token)
{
    const char *ranges = str_or(p->host.config.requested.service_ranges, "");
    return (struct join_call){
        .token = token,
        .name = name,
        .address = host_own_address(p->arena, &p->host, ranges[strcspn(ranges, ":,")] == ':'),
        .may_move = !option_given(p->flags, OPT_ADVERTISE_ADDRESS),
    };
}

/* A join takes the route to its server, but a founder can only guess where the others will be. */
static void name_other_addresses(struct program *p, bool has_plan)
{
    const char *ranges = str_or(p->host.config.requested.service_ranges, "");
    bool ipv6 = ranges[strcspn(ranges, ":,")] == ':';
    const char *address = host_address(p->arena, ipv6);
    bool is_other_family = !host_is_connected(p->arena, ipv6) && host_is_connected(p->arena, !ipv6);
    const char *others = local_address_others(p->arena, local_address_list(p->arena),
                                              ipv6 != is_other_family ? 16 : 4, address);
    const char *fix = is_other_family
                          ? "give --cluster-cidr and --service-cluster-ip-range the other IP family"
                          : "give --advertise-address";
    if (others[0] == '\0' || option_given(p->flags, OPT_ADVERTISE_ADDRESS) ||
        option_given(p->flags, OPT_BIND_ADDRESS)) {
        return;
    }
    if (has_plan) {
        printf("If other hosts cannot reach %s, %s. This host also has %s\n", address, fix, others);
    } else {
        log_info(p->log, "other hosts may not reach this address", F_STR("address", address),
                 F_STR("others", others), F_STR("next-step", fix));
    }
}

/* New settings may be what lets the server start. Otherwise they go out only after this host's own
 * changes have worked. */
static void apply(struct program *p, struct up_work *work, const struct up_settings *settings)
{
    struct arena *a = p->arena;
    bool come_first = settings->change != NULL && !work->facts->is_healthy;
    options_check(come_first ? settings_submit(a, &p->host, settings->change) : NULL);
    const char *error = up_apply(a, &p->host, work);
    if (error != NULL && come_first) {
        settings_withdraw(a, &p->host);
    }
    options_check(error);
    if (settings->change != NULL && !come_first) {
        options_check(settings_submit(a, &p->host, settings->change));
    }
}

static bool is_kept(struct program *p, const struct flag_key *key)
{
    const char *value = option_text(p->flags, key);
    return value != NULL &&
           str_in(str_printf(p->arena, "--%s=%s", key->name, value), kept_words(p->flags));
}

/* Returns whether `up` goes on, which a dry run cannot after a change. */
static bool settle_copy(struct program *p, const struct join_token *token, bool by_service)
{
    struct arena *a = p->arena;
    struct host_state state;
    options_check(host_state_load(a, &p->host, &state));
    const char *error = NULL;
    struct copy_request request = {
        .by_service = by_service,
        .same_host = option_on(p->flags, OPT_SAME_HOST),
        .has_token = token != NULL && join_trusts(a, &p->host, token, &error),
        .name = state.identity.name,
        .is_renamed = option_given(p->flags, OPT_NAME) && !is_kept(p, OPT_NAME) &&
                      copy_has_moved(a, &p->host, state.identity.name, &error),
        .has_foreign_address =
            is_kept(p, OPT_ADVERTISE_ADDRESS) &&
            host_interface_of(a, flag_text(p->flags, OPT_ADVERTISE_ADDRESS)) == NULL,
    };
    options_check(error);
    if (request.has_token && (state.is_clone || request.is_renamed)) {
        request.name = up_choose_name(p, options_given(a, p->flags), true);
    }
    const char *refusal = NULL;
    enum copy_course course = copy_course_of(&state, &request, &refusal);
    options_check(course == COPY_REFUSE ? refusal : NULL);
    if (course != COPY_NONE && option_on(p->flags, OPT_DRY_RUN)) {
        printf(course == COPY_SAME_HOST ? "Plan: go on as %s on this machine.\n"
                                        : "Plan: join as %s, with a new key.\n",
               request.name);
        return false;
    }
    if (course == COPY_SAME_HOST) {
        options_check(copy_accept(a, &p->host));
    } else if (course == COPY_JOIN_ANEW) {
        options_check(copy_join_anew(a, &p->host, &state, join_call_of(p, request.name, token)));
    }
    return true;
}

/* Returns whether `up` goes on. It does not wait for a majority, which may need the same command on
 * further servers. */
static bool take_peer(struct program *p, const struct up_facts *facts, const struct up_plan *plan,
                      const struct up_settings *settings)
{
    const char *peer = flag_text(p->flags, OPT_PEER);
    bool is_dry = option_on(p->flags, OPT_DRY_RUN);
    options_check(plan->steps.refusal);
    options_check(up_save_peer(p->arena, &p->host, peer, is_dry));
    printf(is_dry ? "Plan: look for the cluster at %s.\n"
                  : "This host now looks for its cluster at %s too. Repeat this on the other "
                    "servers and on the workers, and then see `pintle-kube status`.\n",
           peer);
    return plan->course != UP_START || plan->changes[0] != NULL || settings->change != NULL ||
           facts->install.effect != INSTALL_NOTHING || option_given(p->flags, OPT_MANIFESTS) ||
           !service_is_running(p->arena, &p->host, &(int64_t){0});
}

static void run_up(struct program *p)
{
    struct arena *a = p->arena;
    struct err_ctx ec = {{0}};
    check_flags(p);
    const struct join_token *token = read_token(p);
    struct manifests *manifests = up_manifests_read(p);
    bool is_dry = option_on(p->flags, OPT_DRY_RUN);
    bool by_service = !option_on(p->flags, OPT_FOREGROUND) &&
                      (install_is_possible(a, &p->host) || service_is_installed(a, &p->host));
    if (by_service) { /* as in the unit, so that the checks find the same files */
        options_check(chdir("/") != 0 ? file_error(a, "enter", "/") : NULL);
    }
    if (!is_dry && !by_service) {
        program_announce(p, "up");
    }
    if (!is_dry) {
        options_require(dirs_make(vfs_real(), datadir_path(a, &p->host, ""), NULL, &ec), &ec);
        options_check(up_close_directory(a, &p->host, option_on(p->flags, OPT_FOREGROUND)));
        options_check(by_service ? service_lock_changes(a, &p->host) : NULL);
    }
    if (!settle_copy(p, token, by_service)) {
        return;
    }
    struct up_facts facts = gather(p, token, by_service);
    const struct up_settings settings = up_settings_plan(p, &facts);
    const struct up_plan plan = up_plan(a, &facts);
    if (option_given(p->flags, OPT_PEER) && !take_peer(p, &facts, &plan, &settings)) {
        return;
    }
    const struct findings *findings = check_plan(p, &facts, &plan);
    if (plan.course == UP_FOUND) {
        name_other_addresses(p, is_dry || by_service);
    }
    if (is_dry || by_service) {
        print_plan(&facts, &plan, &settings, manifests != NULL);
        (void)fflush(stdout); /* the steps take a while */
    }
    if (is_dry) {
        printf("%s", up_smoke_test_remarks(a, findings, true));
        up_manifests_finish(p, manifests);
        return;
    }
    struct up_work work = {.facts = &facts,
                           .plan = &plan,
                           .findings = findings,
                           .flags = tree_of(p, plan.flags),
                           .join = join_call_of(p, facts.request.name, token),
                           .supervisor.ready = sd_notify_ready};
    work.supervisor.is_up = by_service ? NULL : up_manifests_start(p, manifests);
    apply(p, &work, &settings);
    p->exit_status = work.status != 0 ? work.status : p->exit_status;
    if (by_service) {
        up_settings_await(p, &settings);
        print_success(p, &work);
        up_manifests_finish(p, manifests);
    } else if (manifests != NULL) {
        program_stop(p);
        program_drain_tasks(p);
    }
}

static const struct option_group up_options = {
    .flags = up_flags,
    .first = FLAG_KEYS(OPT_JOIN, OPT_NAME, OPT_ADVERTISE_ADDRESS, OPT_ENDPOINT, OPT_TLS_SAN,
                       OPT_CLUSTER_CIDR, OPT_SERVICE_CLUSTER_IP_RANGE, OPT_DISABLE, OPT_NODE_FLAG,
                       OPT_MANIFESTS, OPT_UNSET, OPT_DRY_RUN, OPT_CONFIG, OPT_DATA_DIR),
    .hidden = FLAG_KEYS(OPT_CREATE_AUTHORITY),
    .reworded = up_reworded_flags,
    .read_files = merge_flags,
    .guess = guess_flag,
};
static const struct option_group *const groups[] = {&up_options, SERVER_OPTIONS, NULL};

const struct kube_command up_command = {
    .name = "up",
    .summary = "Create a cluster on this host, or join one. Flags are kept for later starts.",
    .example =
        "  sudo pintle-kube up                                a new cluster, or this host's again\n"
        "  echo --join TOKEN | sudo pintle-kube up --stdin    as `pintle-kube invite` prints it\n",
    .options = groups,
    .run = run_up,
    .may_be_brief = true,
};
