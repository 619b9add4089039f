/* service.c - stopping and starting the member, with systemd or without; see host.h. */
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/etcd/admission.h"
#include "api/task/child.h"
#include "api/task/systemctl.h"
#include "base/clock.h"
#include "base/linked.h"
#include "base/shell_word.h"
#include "base/string_list.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/up/ask.h"

#define UNIT_FILE "/etc/systemd/system/" HOST_UNIT
#define REFUSAL_MS_MAX 5000u /* a start has failed if the member refuses clients for this long */
#define PROMOTION_WAIT_MS 20000u
#define JOURNAL_LINES_MAX 6u

static enum err ask_program(struct host *h, const char *const *words, const char **out)
{
    struct bytes output = {0};
    const struct task_program program = {
        .words = words, .output = &output, .timeout_ms = SYSTEMCTL_WAIT_MS};
    enum err e = task_ask_program(NULL, &program, &h->ec);
    *out = str_take_bytes(h->arena, &output);
    return e;
}

const char *host_systemctl(struct host *h, const char *const *words)
{
    const char *output = NULL;
    host_check(h, ask_program(h, words, &output));
    return output;
}

/* Lines "NAME=value". There are none while systemd gives no answer, as during its own upgrade. */
static const char *const *service_state(struct host *h)
{
    const char *text = NULL;
    (void)!ask_program(h, STRINGS("systemctl", "show", "-p", "Result,ActiveState,Job", HOST_UNIT),
                       &text);
    return str_split(h->arena, text, '\n');
}

bool host_service_has_process(struct host *h)
{
    /* Silence is no answer here, because a "no" would skip the check of the quorum. */
    const char *const *question = STRINGS("systemctl", "show", "-p", "MainPID", HOST_UNIT);
    return !str_starts(host_systemctl(h, question), "MainPID=0\n");
}

const char *host_journal(struct host *h, const char *unit)
{
    const char *text = NULL; /* after a failure it is empty, and the caller's message must do */
    (void)!ask_program(h, STRINGS("journalctl", "--sync"), &text);
    (void)!ask_program(h, STRINGS("journalctl", "-q", "-o", "cat", "-n", "100", "-u", unit), &text);
    const char *const *lines = NULL;
    STRINGS_EACH (line, str_split(h->arena, text, '\n')) {
        if ((*line)[0] != '\0' && !str_starts(*line, "{\"level\":\"info\"")) {
            lines = string_list_with(h->arena, lines, str_printf(h->arena, "\n  %s", *line));
            lines += string_list_count(lines) > JOURNAL_LINES_MAX;
        }
    }
    return str_join(h->arena, lines, "");
}

/* --- settings that the operator has made by hand --- */

static bool configures_server(struct host *h, const char *text)
{
    STRINGS_EACH (raw, str_split(h->arena, text, '\n')) {
        const char *line = str_trim(h->arena, *raw);
        bool is_packages = str_eq(line, "Environment=ETCD_QUOTA_ALARM_CLEARS=true");
        if (line[0] != '#' && line[0] != ';' && !is_packages &&
            (strstr(line, "ETCD_") != NULL || strstr(line, "/pintle -") != NULL ||
             str_starts(line, "EnvironmentFile"))) {
            return true;
        }
    }
    return false;
}

const char *host_find_foreign_settings(struct host *h)
{
    const char *found = h->has_overrides && h->is_system ? h->overrides_file : NULL;
    const char *error = NULL;
    if (h->is_service) {
        const char *unit = file_read_text(h->arena, UNIT_FILE, &error);
        found = unit[0] != '\0' && strstr(unit, SYSTEM_SETTINGS) == NULL ? UNIT_FILE : found;
        STRINGS_EACH (name, file_list(h->arena, UNIT_FILE ".d", &error)) {
            const char *path = path_join(h->arena, UNIT_FILE ".d", *name);
            if (str_ends(path, ".conf") &&
                configures_server(h, file_read_text(h->arena, path, &error))) {
                found = path;
            }
        }
    }
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    return found;
}

void host_refuse_foreign_settings(struct host *h)
{
    const char *file =
        h->saved == NULL && h->record.phase == PHASE_NONE ? host_find_foreign_settings(h) : NULL;
    if (file != NULL) {
        host_fail(h,
                  "%s has settings that `pintle up` did not make. Take them out, and add those "
                  "that you still want afterwards. To take over a member that runs with them, use "
                  "`pintle up --adopt`.",
                  file);
    }
}

/* --- stopping --- */

void host_stop(struct host *h)
{
    if (h->swap.lock != NULL) {
        return;
    }
    bool runs = h->is_service && host_service_has_process(h);
    if (h->is_dry_run && !runs) {
        host_refuse_running(h);
    }
    if (h->is_dry_run || runs) {
        host_change(h, runs ? "restart the member" : "start the member");
    }
    if (h->is_service) {
        h->has_stopped_service = runs;
        host_systemctl(h, STRINGS("systemctl", "stop", HOST_UNIT));
    }
    host_provide_directory(h, h->data_dir);
    enum err e = swap_open(&h->swap, h->data_dir, host_setting(h, OPT_WAL_DIR), &h->ec);
    if (e == ERR_LOCKED) {
        host_fail(h, "a member runs in %s. Stop it, and repeat this command.", h->data_dir);
    }
    host_check(h, e);
    host_check(h, host_record_load(h->arena, h->state_dir, &h->record, &h->ec));
}

static void release_claim(struct host *h)
{
    if (h->claim_fd > 0) {
        (void)close(h->claim_fd);
    }
    h->claim_fd = 0;
}

void host_resume(struct host *h)
{
    swap_close(&h->swap);
    release_claim(h);
    if (h->has_stopped_service) {
        h->has_stopped_service = false;
        /* A failure is not reported, so as not to hide the command's own result. */
        (void)!systemctl_run(h->arena, NULL,
                             STRINGS("systemctl", "start", "--no-block", HOST_UNIT));
    }
}

/* --- starting --- */

/* Returns the member's status once it serves as the member of the record, and else NULL.
 * *refusal says why the member refuses clients, or is NULL. */
static const Etcdserverpb__StatusResponse *ask_if_ready(struct host *h, const char *url,
                                                        const char **refusal)
{
    const Etcdserverpb__StatusResponse *status = ask_each(h, STRINGS(url))->status;
    *refusal = NULL;
    for (size_t i = 0; status != NULL && i < status->n_errors; i++) {
        *refusal = str_starts(status->errors[i], ADMISSION_TEXT) ? status->errors[i] : *refusal;
    }
    host_check(h, host_record_load(h->arena, h->state_dir, &h->record, &h->ec));
    bool is_ready = status != NULL && status->leader != 0 && h->record.phase == PHASE_MEMBER &&
                    status->header->member_id == h->record.member_id;
    return is_ready && *refusal == NULL ? status : NULL;
}

/* Only systemd can tell an exit from a start that waits for the network, or for ExecStartPre=. Its
 * result stays until the next attempt. */
static void check_process(struct host *h)
{
    const char *const *state = service_state(h);
    if (!str_eq(str_or(setting_in(state, "Result"), "success"), "success")) {
        host_handle_exit(h);
    }
    if (str_in("ActiveState=inactive", state) && str_in("Job=", state)) {
        host_fail(h, "the member is stopped. " HOST_JOURNAL " has its log.%s",
                  host_journal(h, HOST_UNIT));
    }
}

static const Etcdserverpb__StatusResponse *await_service(struct host *h, const char *url)
{
    uint64_t now_ms = clock_now_ms(clock_real());
    uint64_t end_ms = now_ms + (uint64_t)MAX(flag_number(&h->flags, OPT_TIMEOUT), 0) / 1000000u;
    uint64_t ask_at_ms = 0;
    uint64_t refusal_ms = 0;
    const char *refusal = NULL;
    const Etcdserverpb__StatusResponse *status = NULL;
    while ((status = ask_if_ready(h, url, &refusal)) == NULL) {
        (void)poll(NULL, 0, ASK_PAUSE_MS);
        refusal_ms = refusal != NULL ? refusal_ms + ASK_PAUSE_MS : 0;
        if (refusal_ms >= REFUSAL_MS_MAX) {
            host_fail(h, "%s", refusal);
        }
        check_process(h);
        if (host_restored_refuses_admin(h, url)) {
            return NULL;
        }
        if (!host_follow_copy(h, &ask_at_ms, &end_ms)) {
            host_fail(h,
                      "the member is not ready yet. It may be fetching a large store, or waiting "
                      "for a quorum, and goes on by itself. See " HOST_JOURNAL
                      ". If a majority of the voters is lost for good, run `pintle recover` on a "
                      "survivor.");
        }
    }
    return status;
}

static void report_role(struct host *h, const char *url)
{
    const Etcdserverpb__StatusResponse *status = await_service(h, url);
    const char *name = host_setting(h, OPT_NAME);
    int64_t n_members = 0;
    int64_t n_needed = 0;
    LINKED_EACH (m, h->record.members) {
        n_members++;
        if (str_eq(m->name, name) && m->id != h->record.member_id) {
            printf(
                "Warning: another member is also named %s. Remove one, and join it with --name.\n",
                name);
        }
    }
    /* n_needed stays 0 if the setting is absent. */
    (void)str_to_int(host_setting(h, OPT_PROMOTE_MIN_VOTERS), &n_needed);
    uint64_t end_ms = clock_now_ms(clock_real()) + PROMOTION_WAIT_MS;
    while (status != NULL && status->islearner && n_members >= n_needed &&
           clock_now_ms(clock_real()) < end_ms) {
        (void)poll(NULL, 0, ASK_PAUSE_MS);
        status = await_service(h, url);
    }
    if (status == NULL) { /* host_restored_refuses_admin has reported it */
        return;
    }
    if (!status->islearner) {
        printf("The member %s is up at %s, and votes.\n", name, url);
    } else {
        printf("The member %s is up at %s. It gets its vote once %d members are ready to vote.\n",
               name, url, (int)MAX(n_needed, 2));
    }
}

/* Replaces this process by the server. No parent stays behind as a supervisor, so signals reach the
 * server directly, and it restarts in place as usual. */
static _Noreturn void become_server(struct host *h, const char *next_steps)
{
    const char *own_dir = host_record_default_dir(h->arena);
    if (own_dir == NULL || !str_eq(own_dir, h->state_dir)) {
        printf("For pintlectl and `pintle invite`, first run: export PINTLE_STATE_DIR=%s\n",
               shell_word(h->arena, h->state_dir));
    }
    printf("%sThe member runs in the foreground now. Ctrl-C stops it, and `pintle up` starts it "
           "again.\n",
           next_steps);
    (void)fflush(stdout);
    (void)host_report(h, NULL); /* the member runs even if nobody reads that */
    char room[PATH_MAX];
    const char *const *variables =
        string_list_concat(h->arena, host_variables(h), (const char *const *)environ);
    if (h->claim_fd > 0 && fcntl(h->claim_fd, F_SETFD, 0) == 0) {
        variables = string_list_with(h->arena, variables,
                                     str_printf(h->arena, OWN_ADDRESS_CLAIM "=%d", h->claim_fd));
    }
    execve(task_own_program(room), (char **)(uintptr_t)STRINGS(h->program),
           (char **)(uintptr_t)variables);
    host_fail(h, "%s", file_error(h->arena, "run", room));
}

void host_start(struct host *h, const char *next_steps)
{
    if (!h->is_service) {
        host_stop(h); /* fails with a clear message if the member already runs */
    } else {
        host_provide_backups(h); /* a new disk may have been mounted there since */
    }
    if (h->change == NULL &&
        (!h->is_service || !host_service_has_process(h) ||
         systemctl_run(h->arena, NULL, STRINGS("systemctl", "is-enabled", HOST_UNIT)) != NULL)) {
        host_change(h, "start the member");
    }
    if (h->is_dry_run) {
        printf("Nothing would change.\n");
        return;
    }
    swap_close(&h->swap);
    h->has_stopped_service = false;
    host_aim_at_member(h);
    if (!h->is_adopting) { /* the plan has said what changes */
        host_print_choices(h);
    }
    if (!h->is_service) {
        host_forget_restore(h);
        become_server(h, next_steps);
    }
    systemctl_forget_failures(h->arena, NULL, HOST_UNIT);
    if (h->claim_fd > 0) { /* enabling is slow, and the port should be free only for a moment */
        host_systemctl(h, STRINGS("systemctl", "enable", HOST_UNIT));
        release_claim(h);
        host_systemctl(h, STRINGS("systemctl", "start", "--no-block", HOST_UNIT));
    } else {
        host_systemctl(h, STRINGS("systemctl", "enable", "--now", "--no-block", HOST_UNIT));
    }
    report_role(h, host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    host_forget_restore(h);
    printf("%s%s", h->change == NULL ? "Nothing was changed.\n" : "", next_steps);
}
