/* server.c - the API server as a guest of the store's server.
 *
 * The store owns the loop and the signals. It starts the main task once its member has a quorum,
 * and goes on serving until that task has stopped the API server.
 */
#include "tools/pintle-kube/server.h"

#include <signal.h>
#include <unistd.h>

#include "api/etcd/metrics_page.h"
#include "api/http/watchdog.h"
#include "api/kube/object/json.h"
#include "api/kube/write/whole.h"
#include "api/store/local.h"
#include "base/container.h"
#include "base/exit_note.h"
#include "base/files.h"
#include "base/ip.h"
#include "cluster/failover/act/failover_pass.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/exits_file.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/act/supervisor.h"
#include "cluster/host/action.h"
#include "cluster/host/privileges.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/keys.h"
#include "cluster/record/endpoint.h"
#include "cluster/server/server.h"
#include "cluster/server/service_ranges.h"
#include "cluster/settings/act/shared.h"
#include "cluster/settings/act/sharing.h"
#include "cluster/system/server_user.h"
#include "cluster/up/act/flags_file.h"
#include "cluster/up/act/health.h"
#include "recovery/backup/undo_log.h"
#include "tools/pintle-kube/apiserver.h"
#include "tools/pintle-kube/cluster/bucket.h"
#include "tools/pintle-kube/control_child.h"
#include "tools/pintle-kube/controller_manager.h"
#include "tools/pintle-kube/guesses.h"
#include "tools/pintle-kube/node.h"
#include "tools/pintle-kube/pulse.h"
#include "tools/pintle/dirs.h"
#include "tools/pintle/run.h"
#include "tools/pintle/sd_notify.h"

struct guest {
    struct program *program;
    const struct plane_member *member;
    const struct val *own_settings; /* NULL: it has the cluster's */
    struct store_port *port;
    struct store_port *further_ports[KUBE_LOOPS_MAX]; /* ends with NULL */
    struct api_loops loops;
    struct host_server cluster;
    struct server_certificates certificates;
    struct bucket_watch bucket;
    struct control_child *controllers;
    void (*stopped)(void *host);
    void *host;
};

static void render_store_metrics(void *port, struct bytes *out)
{
    etcd_metrics_page(port, out);
}

static void open_store(struct task *task, struct api_loop *l, void *first)
{
    (void)task;
    l->store = store_local_create(l->port);
    store_local_share_space(l->store, first);
}

static void add_loops(struct guest *guest)
{
    struct program *p = guest->program;
    struct api_loop *first = api_loops_add(&guest->loops, p, p->loop);
    first->port = guest->port;
    first->store = guest->cluster.store;
    for (struct store_port **port = guest->further_ports; *port != NULL; port++) {
        api_loops_add(&guest->loops, p, (*port)->loop)->port = *port;
    }
    api_loops_each(&guest->loops, 1, open_store, first->store);
}

static struct apiserver start_api(struct guest *guest)
{
    struct program *p = guest->program;
    const struct cluster_record *record = guest->cluster.settings;
    record_switch_features(p, record);
    plane_ensure_certificates(p, &guest->certificates, guest->member, record, NULL);
    task_yield(p->task); /* that and the API's setup would hold the loop too long in one turn */
    struct kube_serve_config config = plane_api_config(p, guest->cluster.store);
    const struct kube_encryption_texts *keys = sharing_encryption(guest->cluster.sharing);
    config.encryption.older_file = plane_unused_encryption(p);
    config.encryption =
        keys != NULL ? (struct kube_encryption_config){.texts = keys} : config.encryption;
    config.authn.reloads_keys = plane_own_key_flag(p) == NULL;
    config.housekeeping.replaces_service_cidr = record->service_ranges_changed;
    config.admit.check_service_range = host_server_check_service_range;
    config.admit.check_arg = &guest->cluster;
    config.controllers = &child_watch_page(guest->cluster.controllers)->pulse;
    config.all_metrics.render = control_child_render_metrics;
    config.all_metrics.arg = guest->controllers;
    config.store_refusal = store_local_refusal;
    config.store_metrics.render = render_store_metrics;
    config.whole_key_file = datadir_path(p->arena, &p->host, WHOLE_KEY_FILE);
    config.filters = host_server_filters(&guest->cluster);
    add_loops(guest);
    struct apiserver server = apiserver_create(&guest->loops, &config);
    const struct http_handler api = kube_serve_handler(server.serve);
    const char *address = plane_service_address(p, api);
    plane_ensure_certificates(p, &guest->certificates, guest->member, record, address);
    sharing_start(guest->cluster.sharing, server.serve);
    apiserver_open(p, &server);
    if (address == NULL && !p->stopping) { /* a large store may not have been loaded */
        plane_ensure_certificates(p, &guest->certificates, guest->member, record,
                                  plane_service_address(p, api));
    }
    return server;
}

static bool is_loopback(const char *address)
{
    struct ip ip;
    return ip_parse(slice_str(address), &ip) && ip_is_loopback(&ip);
}

/* "" unless other hosts can reach the API. */
static const char *public_url(struct program *p)
{
    const struct kube_settings api = apiserver_settings(p);
    return is_loopback(api.advertise_address) || is_loopback(flag_text(p->flags, OPT_BIND_ADDRESS))
               ? ""
               : cluster_url_of(p->arena, api.advertise_address, api.secure_port);
}

static void serve(struct guest *guest)
{
    struct program *p = guest->program;
    struct child_watch *watch = child_watch_open(&p->host, CONTROL_COMMAND);
    guest->cluster.controllers = watch;
    guest->controllers = control_child_create(p, watch);
    struct apiserver server = start_api(guest);
    const struct http_handler api = kube_serve_handler(server.serve);
    host_server_start(&guest->cluster, api, public_url(p));
    server_failover_start(&guest->cluster, server.serve, p->metrics);
    certificates_keep_valid(&guest->certificates);
    struct plane_control *control =
        plane_control_start(p, &guest->loops, guest->controllers, child_watch_page(watch));
    exit_note_write("");
    pulse_start(p);
    exits_file_measure(&p->host, p->metrics, "server");
    if (!p->stopping && !option_given(p->flags, OPT_END_WITH)) {
        sd_notify_ready(p->log);
    }
    server_node_run(p);
    plane_control_stop(control);
    apiserver_stop(p, &server);
    child_watch_close(&guest->cluster.controllers);
}

static const char *check_takeover(struct host_server *cluster, const char **refusal)
{
    const struct guest *guest = CONTAINER_OF(cluster, struct guest, cluster);
    return plane_check_takeover(guest->program, cluster->store, refusal);
}

static void run_main_task(struct task *task, void *arg)
{
    struct guest *guest = arg;
    struct program *p = guest->program;
    plane_check_members(p, guest->member, guest->port->member);
    struct store *store = store_local_create(guest->port);
    store_local_keep_space(store, p->tasks, p->log);
    guest->cluster = (struct host_server){
        .host = &p->host,
        .store = store,
        .port = guest->port,
        .name = str_or(guest->member->enrolled_name, flag_text(p->flags, OPT_NAME)),
        .certificates = &guest->certificates,
        .peer_url = guest->member->peer_url,
        .under_up = guest->member->enrolled_name != NULL,
        .runs_node = flags_file_runs_node(p->arena, &p->host),
        .is_alone = guest->member->alone,
        .check_takeover = check_takeover,
        .backups = {.schedule = plane_store_flag(p, "--snapshot-schedule="),
                    .retention = guest->member->backup_retention,
                    .keeps_undo_log = guest->member->keeps_undo_log,
                    .bucket = guest->member->bucket,
                    .uploads = is_set(guest->member->bucket.url)},
    };
    options_check(host_server_open(&guest->cluster));
    if (guest->cluster.settings != NULL) {
        plane_follow_compression(p, guest->member, guest->cluster.settings, guest->port->member);
        options_check(sharing_open(&guest->cluster, guest->own_settings,
                                   guest->own_settings == NULL && plane_audit_log_error(p) != NULL,
                                   &guest->cluster.sharing));
    }
    if (guest->cluster.settings != NULL && !p->stopping) {
        serve(guest);
    } else {
        program_drain_tasks(p);
    }
    sharing_close(&guest->cluster.sharing);
    host_server_deinit(&guest->cluster);
    store_destroy(&store);
    if (guest->stopped == NULL) { /* a component called program_stop; the store has to follow */
        int status = p->exit_status;
        p->stopping = false;
        (void)raise(SIGTERM);
        task_await(task, &p->stopping);
        p->exit_status = status;
    }
    guest->stopped(guest->host);
}

/* With --store-flag the store may have more loops than the API, or fewer. */
static void on_offer(void *arg, struct store_port *port)
{
    struct guest *guest = arg;
    unsigned index = loop_number(port->loop);
    if (index < guest->member->n_loops) {
        guest->further_ports[index - 1] = port;
    }
}

static void on_start(void *arg, struct store_port *port)
{
    struct guest *guest = arg;
    struct program *p = guest->program;
    guest->port = port;
    p->loop = port->loop;
    p->tasks = task_pool_create(p->loop);
    loop_watch(p->loop, "apiserver", p->log, p->metrics);
    program_start_task(p, run_main_task, guest);
}

static void on_stop(void *arg, void (*stopped)(void *host), void *host)
{
    struct guest *guest = arg;
    guest->stopped = stopped;
    guest->host = host;
    struct program *p = guest->program;
    log_msg(p->log, LOG_INFO, "shutting down");
    p->exit_status = p->exit_status == PROGRAM_AGAIN ? 0 : p->exit_status;
    program_stop(p);
}

static void on_destroy(void *arg)
{
    struct guest *guest = arg;
    api_loops_deinit(&guest->loops);
    task_pool_destroy(&guest->program->tasks);
}

/* On a host of `up`, the node has left its thresholds in its trace, and without a trace no pods run.
 * The trace of an earlier release lacks them. */
static double eviction_share(void *arg)
{
    struct arena *a = xarena_create(0);
    const char *unread = NULL; /* then upstream's threshold is assumed */
    const struct slice text =
        datadir_read(a, &((const struct guest *)arg)->program->host, DATADIR_NODE_TRACE, &unread);
    const struct val *ppm = val_get(kube_json_parse(a, text, NULL), NODE_TRACE_EVICTION);
    double share = ppm != NULL ? (double)MIN(MAX(val_int(ppm, ""), 0), 1000000) / 1e6
                   : text.len > 0 || unread != NULL ? UNDO_EVICTION_SHARE
                                                    : 0;
    arena_destroy(&a);
    return share;
}

static enum err attach_keys(void *arg, struct bytes *out, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    const char *error = keys_attachment(a, &((const struct guest *)arg)->program->host, out);
    enum err e = error != NULL ? err_set(ec, ERR_IO, "%s", error) : OK;
    arena_destroy(&a);
    return e;
}

/* `up --peer` changes the copy while the server waits. After `up --join`, the copy may list newer
 * addresses than the store does. */
static const char *const *member_hints(void *arg, struct arena *a)
{
    const struct cluster_record *copy =
        datadir_record(a, &((const struct guest *)arg)->program->host);
    const char *peer = copy != NULL ? cluster_host_of(a, copy->peer) : NULL;
    const char *const *hosts = urls_with(a, urls_with(a, NULL, peer), endpoint_host(a, copy));
    STRINGS_EACH (url, record_urls(a, copy, NULL)) {
        hosts = urls_with(a, hosts, cluster_host_of(a, *url));
    }
    return hosts;
}

static bool on_bucket_tick(void *arg, const struct offsite_report *report)
{
    struct guest *guest = arg;
    guest->cluster.bucket = *report;
    return guest->cluster.started &&
           bucket_wants_backup(&guest->bucket, &guest->program->host, report->awaits_request);
}

/* The API stays on the loopback address until a flag names another address. */
static void choose_addresses(struct program *p, const struct plane_member *member)
{
    struct ip ip;
    if (!ip_parse(slice_str(member->host), &ip)) {
        option_default(p->flags, OPT_BIND_ADDRESS, "0.0.0.0");
    } else if (!ip_is_loopback(&ip)) {
        option_default(p->flags, OPT_ADVERTISE_ADDRESS, member->host);
    }
    const char *advertised = option_text(p->flags, OPT_ADVERTISE_ADDRESS);
    if (advertised != NULL && ip_parse(slice_str(advertised), &ip) && !ip_is_loopback(&ip)) {
        option_default(p->flags, OPT_BIND_ADDRESS,
                       str_eq(ip_family(&ip), "IPv4") ? "0.0.0.0" : "::");
    }
}

/* The copy of the record refuses wrong flags before the store opens. The store's own follows. */
static void prepare_files(struct program *p, const struct plane_member *member)
{
    struct err_ctx ec = {{0}};
    (void)apiserver_settings(p); /* a malformed range is named as such */
    struct cluster_record *record = NULL;
    const struct requested_settings *requested = &p->host.config.requested;
    options_check(record_load(p->arena, datadir_path(p->arena, &p->host, DATADIR_RECORD), &record));
    record = record != NULL ? record
                            : requested_seed(p->arena, requested, (struct record_seed){.id = ""});
    options_check(requested_apply(p->arena, requested, record));
    record_give_defaults(p, record);
    choose_addresses(p, member);
    server_node_set_defaults(p);
    if (!option_given(p->flags, OPT_CHECK) || !datadir_has(p->arena, &p->host, "pki/issued-for")) {
        plane_note_takeover(p);
        host_keep_address(p->arena, &p->host, member->host);
        options_require(dirs_make(vfs_real(), datadir_path(p->arena, &p->host, "store"), NULL, &ec),
                        &ec);
        plane_ensure_certificates(p, &(struct server_certificates){0}, member, record, NULL);
    }
    plane_use_authority(p);
    plane_control_check(p);
}

/* A directory that a server has used stays as it is. Another one gets keys, which flags refer to. */
static _Noreturn void check_flags(struct program *p, const struct plane_member *member, int argc,
                                  char **argv)
{
    struct err_ctx ec = {{0}};
    if (!datadir_has(p->arena, &p->host, "pki/issued-for")) {
        plane_check_directory(p, member);
        const struct authority_options options = {.may_create = member->alone, .encrypts = true};
        options_check(authority_ensure(p->arena, &p->host, options));
    }
    prepare_files(p, member);
    int status = server_check_flags(argc, argv, (char *[]){NULL});
    p->loop = loop_create(0);
    p->tasks = task_pool_create(p->loop);
    struct kube_serve_config config = plane_api_config(p, NULL);
    options_require(kube_serve_check(&config, &ec), &ec);
    kube_listener_check(p);
    options_exit(status);
}

/* A change of user clears the signal at the parent's end, so that is set afterwards. */
static void prepare(struct program *p)
{
    if (option_given(p->flags, OPT_END_WITH)) {
        struct arena *a = xarena_create(0);
        health_note_errors(a, &p->host, "server");
        options_check(server_user_enter(a, &p->host, options_given(a, p->flags)));
        arena_destroy(&a);
    }
    program_end_with(option_number(p->flags, OPT_END_WITH, 0, INT32_MAX));
    memory_bound_heap_ends();
}

static void host(struct program *p)
{
    if (option_text(p->flags, OPT_CHECK_SETTINGS) != NULL) {
        plane_try_settings(p, option_text(p->flags, OPT_CHECK_SETTINGS));
    }
    bucket_check_flags(p);
    options_check(keys_check_encryption(p->arena, &p->host,
                                        option_text(p->flags, OPT_ENCRYPTION_PROVIDER_CONFIG)));
    const struct plane_member member = plane_member_of(p);
    bool uploads = is_set(member.bucket.url);
    bool only_authority = option_on(p->flags, OPT_CREATE_AUTHORITY);
    int argc = 0;
    char **argv = plane_store_arguments(p, &member, &argc);
    if (option_given(p->flags, OPT_CHECK)) {
        check_flags(p, &member, argc, argv);
    }
    options_check(datadir_lock(p->arena, &p->host, &(int){0})); /* until the process ends */
    if (!option_given(p->flags, OPT_END_WITH)) {
        options_check(server_user_forget(p->arena, &p->host));
    }
    options_check(shared_recover(p->arena, &p->host));
    plane_check_directory(p, &member);
    const struct authority_options options = {
        .may_create = member.alone || only_authority,
        .replaces_lost = only_authority,
        .encrypts = option_text(p->flags, OPT_ENCRYPTION_PROVIDER_CONFIG) == NULL};
    options_check(authority_ensure(p->arena, &p->host, options));
    if (only_authority) {
        log_info(p->log, "copy this directory to every host",
                 F_STR("path", datadir_path(p->arena, &p->host, "authority")));
        return;
    }
    const struct val *own_settings = plane_take_settings(p);
    prepare_files(p, &member);
    const char *error = NULL;
    const struct cluster_record *copy = datadir_read_record(p->arena, &p->host, &error);
    options_check(error);
    bool is_sole = member.alone && (copy == NULL || copy->n_servers < 2);
    log_info(p->log, is_sole ? "opening the store" : "waiting for a majority of the hosts",
             F_STR("kubeconfig", datadir_path(p->arena, &p->host, "admin.kubeconfig")));
    plane_control_reap();
    /* ETCD_ variables are meant for another program, and could weaken the store's TLS. */
    char *environment[] = {NULL};
    struct guest guest = {.program = p, .member = &member, .own_settings = own_settings};
    const struct server_guest hooks = {
        .start = on_start,
        .offer = on_offer,
        .stop = on_stop,
        .destroy = on_destroy,
        .arg = &guest,
        .attach = member.enrolled_name != NULL || uploads ? attach_keys : NULL,
        .eviction_share = member.enrolled_name != NULL ? eviction_share : NULL,
        .bucket_tick = uploads ? on_bucket_tick : NULL,
        .backup_error = &guest.cluster.backup_error,
        .backup_report = &guest.cluster.backup_report,
        .stop_ms = option_duration_ms(p->flags, OPT_SHUTDOWN_DELAY_DURATION) +
                   option_duration_ms(p->flags, OPT_REQUEST_TIMEOUT) + PROGRAM_DRAIN_MS,
        .members_move = member.enrolled_name != NULL,
        .member_hints = member_hints,
    };
    const struct server_end end = server_main(argc, argv, environment, &hooks);
    if (end.status != 0) {
        p->exit_status = end.status;
    } else if (end.signal == 0 && member.enrolled_name != NULL) {
        p->exit_status = HOST_EXIT_REMOVED;
    } else if (p->exit_status == PROGRAM_AGAIN && broker_is_needed()) {
        p->exit_status = CHILD_EXIT_AGAIN; /* the new settings may need root */
    }
}

void server_read_flag_files(struct flag_set *set)
{
    if (option_text(set, OPT_CONFIG) != NULL) {
        options_read_file(set, option_text(set, OPT_CONFIG));
    }
    const char *saved = str_printf(set->arena, "%s/" DATADIR_FLAGS, flag_text(set, OPT_DATA_DIR));
    if (option_given(set, OPT_CHECK)) {
        options_read_file(set, flag_text(set, OPT_CHECK));
    } else if (files_exist(saved)) {
        options_read_file(set, saved);
    }
    guess_check_disable(set);
}

const struct option_group server_options = {
    .flags = server_flags,
    .first =
        FLAG_KEYS(OPT_DATA_DIR, OPT_CONFIG, OPT_NODE, OPT_EXPECT_NODES, OPT_ADVERTISE_ADDRESS,
                  OPT_TLS_SAN, OPT_CLUSTER_CIDR, OPT_SERVICE_CLUSTER_IP_RANGE, OPT_DISABLE, OPT_V),
    .read_files = server_read_flag_files,
    .guess = guess_flag,
};
static const struct option_group *const groups[] = {SERVER_OPTIONS, NULL};

const struct kube_command server_command = {
    .name = "server",
    .summary = "Run a control plane with its store in one process.",
    .example = "  pintle-kube server --data-dir plane           only the control plane\n"
               "  sudo pintle-kube server --node                also run pods on this host\n",
    .options = groups,
    .host = host,
    .prepare = prepare,
};
