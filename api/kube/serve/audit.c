/* audit.c - read the policy, and write events. */
#include "api/kube/serve/audit.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/identity/identity.h"
#include "api/kube/object/config_file.h"
#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/object/timestamp.h"
#include "api/kube/request/reply.h"
#include "api/kube/serve/match.h"
#include "base/budget.h"
#include "base/container.h"
#include "base/files.h"
#include "base/ip.h"
#include "base/log_queue.h"
#include "base/mem.h"

/* These paths carry the settings that replace a dead sink, so no sink may delay or refuse them. */
#define HOST_ROUTES "/pintle/v1/"
#define HOST_AGENT "pintle-kube/" /* of the requests that their handlers make in the process */
#define ACCESS_AGENT "pintle-kube-access/" /* of `invite`, `credentials` and `revoke` */

#define SCRATCH_BYTES 8192u  /* holds an event without bodies */
#define AGENT_BYTES_MAX 1024 /* as upstream; the rest is cut off */
#define STRICT_WAIT_MS 5000u /* for a request's first event to be written; then the request fails */
/* A request waits for at least this long, and then looks this often for a reason to give up. */
#define WAIT_STEP_MS 250u
/* Of the requests that wait for the file; over: a further one gives up after its first step. */
#define WAITING_BYTES_MAX ((size_t)64 << 20)
#define TASK_BYTES ((size_t)64 << 10) /* what a request counts for, besides its arena */
#define WARNING_PAUSE_MS 10000u

struct kube_audit {
    struct kube_audit *primary;    /* may be this one */
    struct val *policy;            /* frozen; owned by the primary */
    struct arena *scratch;         /* owned: one event */
    struct audit_webhook *webhook; /* owned; may be NULL */
    struct log_queue *file;        /* owned by the primary; may be NULL */
    enum audit_mode mode;          /* of the file */
    _Atomic size_t waiting_bytes;  /* the primary's counts, for all loops */
    size_t waiting_bytes_max;
    uint64_t last_line; /* the number of this loop's last event in `file` */
    uint64_t warn_at_ms;
};

/* One task's wait for the file, on its stack. */
struct file_wait {
    struct log_waiter waiter;
    struct loop_item wake;
    struct loop *loop;
    struct task *task;
    bool is_done, is_draining;
};

static const char *group_error(struct arena *a, const struct val *entry)
{
    const char *group = val_str(entry, "group");
    if (!str_in(group, STRINGS("", "*")) && !name_is_valid(NAME_DNS_SUBDOMAIN, group)) {
        return str_printf(a, "%s is not the name of an API group", str_quote(a, group));
    }
    return val_count(entry, "resourceNames") > 0 && val_count(entry, "resources") == 0
               ? "resourceNames needs resources"
               : NULL;
}

static const char *rule_error(struct arena *a, const struct val *rule)
{
    VAL_EACH (entry, val_get(rule, "resources")) {
        const char *error = group_error(a, entry);
        if (error != NULL) {
            return error;
        }
    }
    VAL_EACH (entry, val_get(rule, "nonResourceURLs")) {
        const char *url = val_str(entry, "");
        const char *star = strchr(url, '*');
        if ((*url != '/' && !str_eq(url, "*")) || (star != NULL && star[1] != '\0')) {
            return str_printf(a, "nonResourceURLs: %s must start with / and have * only at its end",
                              str_quote(a, url));
        }
        if (val_count(rule, "resources") + val_count(rule, "namespaces") > 0) {
            return "nonResourceURLs cannot be combined with resources or namespaces";
        }
    }
    return NULL;
}

static enum err read_policy(struct kube_audit *audit, const struct kube_audit_config *config,
                            struct err_ctx *ec)
{
    struct arena *a = audit->scratch;
    const char *path = config->policy_file;
    struct kube_config_form form = {.type = KUBE_TYPE(config_audit_Policy),
                                    .findings = val_new_list(a)};
    struct val *policy = NULL;
    enum err e = kube_config_read(a, path, &form, &policy, ec);
    if (e != OK) {
        return e;
    }
    VAL_EACH (finding, form.findings) {
        /* Upstream only warns here too, but a misspelt condition widens its rule. */
        if (str_starts(finding->string, "unknown field \"rules[")) {
            return err_set(ec, ERR_INVALID, "%s: %s", path, finding->string);
        }
        log_warn(config->log, "the audit policy has a mistake", F_STR("error", finding->string));
    }
    size_t index = 0;
    VAL_EACH (rule, val_get(policy, "rules")) {
        const char *error = rule_error(a, rule);
        if (error != NULL) {
            return err_set(ec, ERR_INVALID, "%s: rules[%zu]: %s", path, index, error);
        }
        index++;
    }
    audit->policy = val_freeze(policy);
    return OK;
}

static enum err open_file(struct kube_audit *audit, const struct kube_audit_config *config,
                          struct err_ctx *ec)
{
    /* A rotating file is created with mode 0600, which request bodies need. */
    struct log_rotation rotation = config->rotation;
    if (rotation.file_bytes_max == 0) {
        rotation.file_bytes_max = INT64_MAX;
    }
    const char *name = str_eq(config->log_path, "-") ? "stdout" : config->log_path;
    struct log_output *output = xalloc(sizeof(*output));
    enum err e = make_parents(name, ec);
    if (e == OK) {
        e = log_output_open(output, name, &rotation, ec);
    }
    if (e != OK) {
        free(output);
        return e;
    }
    audit->file = log_queue_open(&output, NULL);
    if (audit->file == NULL) {
        log_output_close(output);
        free(output);
        return err_set(ec, ERR_IO, "cannot start the thread that writes %s", name);
    }
    log_queue_set_limit(audit->file,
                        budget_of(memory_usable(), BUDGET_CALLS, AUDIT_QUEUE_BYTES_MAX));
    if (name == config->log_path && rotation.age_max_days == 0 && rotation.backups_max == 0) {
        log_warn(config->log, "rotated audit logs are never deleted; "
                              "see --audit-log-maxage and --audit-log-maxbackup");
    }
    return OK;
}

static void destroy(struct kube_audit *audit)
{
    audit_webhook_close(&audit->webhook);
    arena_destroy(&audit->scratch);
    if (audit->primary == audit) {
        log_queue_close(&audit->file);
        free(audit->policy);
    }
    free(audit);
}

enum err kube_audit_open(struct kube_server *server, struct kube_audit *primary,
                         const struct kube_audit_config *config, struct kube_audit **out,
                         struct err_ctx *ec)
{
    if (config->policy_file == NULL ||
        (config->log_path == NULL && config->webhook.kubeconfig == NULL)) {
        *out = NULL;
        return OK;
    }
    struct kube_audit *audit = xcalloc(1, sizeof(*audit));
    audit->scratch = xarena_create(SCRATCH_BYTES);
    audit->primary = primary != NULL ? primary : audit;
    audit->policy = audit->primary->policy;
    audit->mode = config->log_path != NULL ? config->log_mode : AUDIT_BATCH;
    audit->waiting_bytes_max = budget_of(memory_usable(), BUDGET_CACHE, WAITING_BYTES_MAX);
    audit->file = audit->primary->file;
    enum err e = primary == NULL ? read_policy(audit, config, ec) : OK;
    if (e == OK && config->webhook.kubeconfig != NULL) {
        e = audit_webhook_open(server, audit->primary->webhook, &config->webhook, &audit->webhook,
                               ec);
    }
    if (e == OK && config->log_path != NULL && primary == NULL) {
        e = open_file(audit, config, ec);
    }
    if (e != OK) {
        destroy(audit);
        return err_wrap(ec, e, "audit");
    }
    *out = audit;
    return OK;
}

void kube_audit_end_webhook(struct kube_audit *audit)
{
    if (audit != NULL) {
        audit_webhook_close(&audit->webhook);
    }
}

void kube_audit_close(struct kube_audit **audit)
{
    if (*audit != NULL) {
        destroy(*audit);
        *audit = NULL;
    }
}

static void add_ip(struct arena *a, struct val *list, const char *text)
{
    struct ip ip;
    text = str_trim(a, text);
    if (ip_parse(slice_str(text), &ip) && !val_str_is(list->last, "", text)) {
        val_push(list, val_new_str(a, text));
    }
}

/* Only the last address is the connection's. The client can make up the others. */
static struct val *source_ips(const struct kube_request *r)
{
    struct val *list = val_new_list(r->arena);
    const char **hops = str_split(r->arena, kube_header(r, "x-forwarded-for"), ',');
    for (; *hops != NULL; hops++) {
        add_ip(r->arena, list, *hops);
    }
    add_ip(r->arena, list, kube_header(r, "x-real-ip"));
    char remote[HTTP_REMOTE_BYTES]; /* "1.2.3.4:5" or "[::1]:5" */
    http_exchange_remote(r->exchange, remote);
    bool bracketed = remote[0] == '[';
    *strchrnul(remote, bracketed ? ']' : ':') = '\0';
    add_ip(r->arena, list, remote + bracketed);
    return list;
}

static const char *user_agent(struct arena *a, const struct kube_request *r)
{
    const char *agent = kube_header(r, "user-agent");
    return strlen(agent) <= AGENT_BYTES_MAX
               ? agent
               : str_printf(a, "%.*s...TRUNCATED", AGENT_BYTES_MAX, agent);
}

static struct val *object_reference(struct arena *a, const struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    struct val *reference = val_new_map(a);
    val_add_nonempty(a, reference, "resource", t->plural);
    val_add_nonempty(a, reference, "namespace",
                     *t->namespace != '\0' ? t->namespace : r->sent.namespace);
    val_add_nonempty(a, reference, "name", *t->name != '\0' ? t->name : r->sent.name);
    val_add_nonempty(a, reference, "uid", r->sent.uid);
    val_add_nonempty(a, reference, "apiGroup", t->group);
    val_add_nonempty(a, reference, "apiVersion", t->version);
    val_add_nonempty(a, reference, "resourceVersion", r->sent.version);
    val_add_nonempty(a, reference, "subresource", t->subresource);
    return reference;
}

static struct val *response_status(struct arena *a, const struct kube_request *r)
{
    struct val *status = r->reply_status != NULL ? val_clone(a, r->reply_status) : val_new_map(a);
    val_remove(status, "kind");
    val_remove(status, "apiVersion");
    val_put(a, status, "metadata", val_new_map(a));
    val_set_int(a, status, "code", r->code);
    return status;
}

static struct val *body_of(struct kube_audit *audit, const struct val *rule, struct slice json)
{
    struct val *body = json.len > 0 ? kube_json_parse_stored(audit->scratch, json, NULL) : NULL;
    if (rule != NULL &&
        val_bool_or(rule, "omitManagedFields", val_bool(audit->policy, "omitManagedFields"))) {
        val_unset(body, "metadata.managedFields");
        VAL_EACH (item, val_get(body, "items")) {
            val_unset(item, "metadata.managedFields");
        }
        VAL_EACH (row, val_str_is(body, "kind", "Table") ? val_get(body, "rows") : NULL) {
            val_unset(row, "object.metadata.managedFields");
        }
    }
    return body;
}

static struct val *event_of(struct kube_audit *audit, const struct kube_request *r,
                            const struct audit_trail *trail, const char *stage)
{
    struct arena *a = audit->scratch;
    struct val *event = val_new_map(a);
    val_set_str(a, event, "kind", "Event");
    val_set_str(a, event, "apiVersion", "audit.k8s.io/v1");
    val_carry(a, event, trail->rule, "level");
    val_set_str(a, event, "auditID", r->audit_id);
    val_set_str(a, event, "stage", stage);
    const char *mark = r->raw_query[0] != '\0' ? "?" : "";
    val_set_str(a, event, "requestURI", str_printf(a, "%s%s%s", r->raw_path, mark, r->raw_query));
    val_set_str(a, event, "verb", r->target.verb);
    val_add(event, "user", kube_user_to_val(a, &trail->user));
    if (r->user.name != trail->user.name) {
        val_add(event, "impersonatedUser", kube_user_to_val(a, &r->user));
    }
    if (r->user.name != trail->user.name && r->impersonation_constraint != NULL) {
        val_set_str(a, event, "authenticationMetadata.impersonationConstraint",
                    r->impersonation_constraint);
    }
    val_add(event, "sourceIPs", val_clone(a, trail->source_ips));
    val_add_nonempty(a, event, "userAgent", user_agent(a, r));
    if (r->target.is_resource) {
        val_add(event, "objectRef", object_reference(a, r));
    }
    if (r->code != 0) {
        val_add(event, "responseStatus", response_status(a, r));
    }
    if (r->audit_bodies) {
        /* A patch is shown whole, because it may be one of managedFields. */
        const struct val *rule = str_eq(r->target.verb, "patch") ? NULL : trail->rule;
        val_set(a, event, "requestObject", body_of(audit, rule, r->request_json));
    }
    if (r->audit_reply) {
        val_set(a, event, "responseObject", body_of(audit, trail->rule, r->reply_json));
    }
    timestamp_set(a, event, "requestReceivedTimestamp", trail->received_us, TIMESTAMP_MICROS);
    timestamp_set(a, event, "stageTimestamp", kube_now_us(r->server), TIMESTAMP_MICROS);
    val_set(a, event, "annotations", val_clone(a, r->annotations));
    return event;
}

static void report_losses(struct kube_audit *audit, const struct kube_server *server)
{
    uint64_t n_lost = log_queue_take_losses(audit->file);
    if (n_lost == 0) {
        return;
    }
    struct counter *losses =
        metrics_counter(server->metrics, "apiserver_audit_error_total",
                        "Audit events that were not delivered.", "plugin=\"log\"");
    counter_add(losses, n_lost);
    if (loop_now_ms(server->loop) >= audit->warn_at_ms) {
        audit->warn_at_ms = loop_now_ms(server->loop) + WARNING_PAUSE_MS;
        log_warn(server->log, "audit events did not reach the audit log",
                 F_UINT("total", counter_value(losses)));
    }
}

static void on_wake(struct loop *loop, struct loop_item *item)
{
    (void)loop;
    struct file_wait *wait = CONTAINER_OF(item, struct file_wait, wake);
    wait->is_done = true;
    task_wake(wait->task);
}

/* On the writer's thread. */
static void on_written(struct log_waiter *waiter)
{
    struct file_wait *wait = CONTAINER_OF(waiter, struct file_wait, waiter);
    loop_post(wait->loop, &wait->wake);
}

static void on_drain(void *arg)
{
    ((struct file_wait *)arg)->is_draining = true;
}

/* Suspend until each event so far has been written to the file, or has failed. Returns false if the
 * request gives up: at `end_ms`, without its client, at a shutdown, or because too many wait.
 * The first step is granted in each case, so that a file that works turns no request away. */
static bool await_file(const struct kube_audit *audit, struct kube_request *r, uint64_t end_ms)
{
    struct file_wait wait = {
        .waiter.done = on_written, .wake.run = on_wake, .loop = r->server->loop, .task = r->task};
    if (!log_queue_wait_begin(audit->file, &wait.waiter)) {
        return true;
    }
    http_exchange_on_drain(r->exchange, on_drain, &wait);
    if (!task_await_for(r->task, &wait.is_done, WAIT_STEP_MS)) {
        size_t bytes = TASK_BYTES + arena_used(r->arena);
        size_t others_bytes = atomic_fetch_add(&audit->primary->waiting_bytes, bytes);
        bool has_room = others_bytes + bytes <= audit->waiting_bytes_max;
        while (has_room && !wait.is_done && !wait.is_draining && loop_now_ms(wait.loop) < end_ms &&
               !http_exchange_gone(r->exchange) &&
               task_sleep_unless(r->task, &wait.is_done, WAIT_STEP_MS)) {
        }
        audit->primary->waiting_bytes -= bytes;
    }
    http_exchange_on_drain(r->exchange, NULL, NULL);
    if (!wait.is_done && !log_queue_wait_cancel(audit->file, &wait.waiter)) {
        task_await(r->task, &wait.is_done); /* The wake is on its way, and points into the stack. */
    }
    return wait.is_done;
}

/* In the mode `blocking`, a file that hangs must not get servers restarted or pods evicted, nor keep
 * an operator from mending the cluster. */
static bool is_vital(const struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    bool is_health =
        !t->is_resource && (str_starts(r->path, "/healthz") || str_starts(r->path, "/livez") ||
                            str_starts(r->path, "/readyz"));
    const char *agent = str_or(kube_header(r, "user-agent"), "");
    return is_health ||
           (t->is_resource && str_eq(t->group, "coordination.k8s.io") &&
            str_eq(t->plural, "leases")) ||
           (http_exchange_is_local(r->exchange) && str_starts(agent, HOST_AGENT)) ||
           (val_contains(r->user.groups, KUBE_MASTERS) && str_starts(agent, ACCESS_AGENT));
}

static struct kube_status *strict_failure(struct arena *a)
{
    return kube_internal_error(a, "failed to store audit event");
}

/* Returns the refusal of a request that the file has held up. If the policy omits the request's
 * first event, the request still waits for the earlier ones, so that a file that hangs stops it. */
static struct kube_status *await_start(struct kube_audit *audit, struct kube_request *r,
                                       bool has_event)
{
    if (audit->mode == AUDIT_BLOCKING_STRICT) {
        uint64_t line = audit->last_line;
        bool passes = await_file(audit, r, loop_now_ms(r->server->loop) + STRICT_WAIT_MS) &&
                      (!has_event || log_queue_state_of(audit->file, line) == LOG_LINE_WRITTEN);
        return passes ? NULL : strict_failure(r->arena);
    }
    if (await_file(audit, r, r->deadline_ms)) {
        return NULL;
    }
    bool is_late = loop_now_ms(r->server->loop) >= r->deadline_ms;
    struct kube_status *refusal =
        kube_fail(r->arena, is_late ? 504 : 429, is_late ? "Timeout" : "TooManyRequests",
                  "the request was not carried out, because the server's audit log is blocked");
    refusal->retry_after_s = is_late ? 0 : 1;
    return refusal;
}

/* Queue the event for the log. Returns it, in the scratch arena; NULL if the stage is omitted. */
static struct val *record(struct kube_audit *audit, const struct kube_request *r,
                          const struct audit_trail *trail, const char *stage)
{
    if (val_contains(val_get(trail->rule, "omitStages"), stage) ||
        val_contains(val_get(audit->policy, "omitStages"), stage)) {
        return NULL;
    }
    struct val *event = event_of(audit, r, trail, stage);
    if (audit->file != NULL) {
        struct bytes line = {0};
        kube_json_write(&line, event);
        bytes_add_str(&line, "\n");
        audit->last_line = log_queue_post(audit->file, LOG_INFO, bytes_slice(&line));
        report_losses(audit, r->server);
        bytes_deinit(&line);
    }
    return event;
}

struct kube_status *kube_audit_begin(struct kube_audit *audit, struct kube_request *r,
                                     struct audit_trail *trail)
{
    const struct val *rule = audit != NULL ? val_first(val_get(audit->policy, "rules")) : NULL;
    while (rule != NULL && !kube_audit_rule_matches(rule, r)) {
        rule = rule->next;
    }
    if (rule == NULL || val_str_is(rule, "level", "None")) {
        return NULL;
    }
    trail->rule = rule;
    trail->user = r->user;
    trail->source_ips = source_ips(r);
    trail->received_us = kube_now_us(r->server);
    r->audit_bodies = r->target.is_resource && !val_str_is(rule, "level", "Metadata");
    r->audit_reply = r->audit_bodies && val_str_is(rule, "level", "RequestResponse");
    r->audited = true;
    if (str_starts(r->path, HOST_ROUTES)) {
        kube_audit_stage(audit, r, trail, "RequestReceived");
        return NULL;
    }
    struct val *event = record(audit, r, trail, "RequestReceived");
    bool has_event = event != NULL;
    event = audit->webhook != NULL ? val_copy(r->arena, event) : NULL;
    arena_reset(audit->scratch);
    bool waits =
        audit->mode == AUDIT_BLOCKING_STRICT || (audit->mode == AUDIT_BLOCKING && !is_vital(r));
    struct kube_status *refusal = waits ? await_start(audit, r, has_event) : NULL;
    r->held_reply = waits && refusal == NULL ? &trail->reply : NULL;
    return event == NULL || audit_webhook_deliver(audit->webhook, r, event)
               ? refusal
               : strict_failure(r->arena);
}

void kube_audit_stage(struct kube_audit *audit, const struct kube_request *r,
                      const struct audit_trail *trail, const char *stage)
{
    if (trail->rule == NULL) {
        return;
    }
    struct val *event = record(audit, r, trail, stage);
    if (event != NULL && audit->webhook != NULL) {
        audit_webhook_queue(audit->webhook, audit->scratch, event);
    }
    arena_reset(audit->scratch);
}

void kube_audit_release_reply(struct kube_audit *audit, struct kube_request *r,
                              struct audit_trail *trail)
{
    r->held_reply = NULL;
    if (trail->reply.body.data != NULL) {
        kube_audit_stage(audit, r, trail, "ResponseComplete");
        trail->rule = NULL;
        /* The request has been carried out, so even a late reply tells its true result. */
        (void)await_file(audit, r, r->deadline_ms);
        kube_reply_bytes(r, r->code, trail->reply.content_type, trail->reply.body);
    }
}
