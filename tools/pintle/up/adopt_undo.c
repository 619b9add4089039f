/* adopt_undo.c - gives a host back to its old unit, on request or after a failure; see adopt.h. */
#include <poll.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/task/systemctl.h"
#include "base/clock.h"
#include "base/shell_word.h"
#include "base/size.h"
#include "raft/member/quota_size.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "tools/pintle/up/adopt.h"

static void await_old_member(struct host *h, const char *unit)
{
    uint64_t end_ms = clock_now_ms(clock_real()) +
                      (uint64_t)MAX(flag_number(&h->flags, OPT_TIMEOUT), 0) / 1000000u;
    const char *const *url = STRINGS(host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    for (;;) {
        const Etcdserverpb__StatusResponse *status = ask_each(h, url)->status;
        if (status != NULL && ask_quorum_of(h, url, status->header->cluster_id) != NULL) {
            return;
        }
        if (clock_now_ms(clock_real()) >= end_ms) {
            host_fail(h, "%s has all writes and is started, but does not serve yet.%s", unit,
                      host_journal(h, unit));
        }
        (void)poll(NULL, 0, ASK_PAUSE_MS);
    }
}

/* Until the switch, a failure starts the service again, which converts the data again if need be. */
static void export_for(struct host *h, struct old_unit unit)
{
    struct logger *log = log_create(STDERR_FILENO, LOG_ERROR, LOG_JSON, clock_real());
    const struct migration export = {
        .data_dir = h->data_dir, .wal_dir = host_setting(h, OPT_WAL_DIR), .log = log};
    /* An interrupted command may have exported the data, and not yet checked its size. */
    bool was_converted = !host_has_etcds_data(h) || h->record.phase == PHASE_MEMBER;
    enum err e = migrate_export(&export, &h->ec);
    log_destroy(&log);
    host_check(h, err_wrap(&h->ec, e, "cannot export the data, so the host stays with Pintle"));
    int64_t size_bytes = store_sizes_at(contents_store_path(h->data_dir).text).file_bytes;
    const struct flag_value *raised = flag(&h->flags, OPT_QUOTA_BACKEND_BYTES);
    bool is_raised = raised->changed && flag_yes(&h->flags, OPT_UNDO);
    unit.quota_bytes = is_raised ? quota_of_flag(raised->number) : unit.quota_bytes;
    if (was_converted && size_bytes >= unit.quota_bytes) {
        host_fail(h,
                  "etcd's store would take %s, and its quota was %s, so all writes would stop. The "
                  "host stays with Pintle. Raise the quota of %s, and run: " ADOPT_COMMAND
                  " --undo --apply --quota-backend-bytes NEW-QUOTA",
                  SIZE_TEXT(size_bytes), SIZE_TEXT(unit.quota_bytes), unit.name);
    }
}

static void print_check(struct host *h)
{
    printf("pintlectl needs its flags again. To check the cluster, run:\n  sudo pintlectl endpoint "
           "health --cluster");
    const char *const flags[][2] = {{"endpoints", host_url(h, OPT_ADVERTISE_CLIENT_URLS)},
                                    {"cacert", h->tls.ca_file},
                                    {"cert", h->tls.cert_file},
                                    {"key", h->tls.key_file},
                                    {"user", h->admin.user}};
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        if (flags[i][1] != NULL) {
            printf(" --%s %s", flags[i][0], shell_word(h->arena, flags[i][1]));
        }
    }
    printf("\n");
}

static void give_back(struct host *h)
{
    bool is_renamed = files_exist(HOST_ADOPTED);
    const struct old_unit unit = adopt_read_unit(h, is_renamed ? HOST_ADOPTED : HOST_ADOPTING);
    /* Until the settings are written, a member of HOST_UNIT itself runs as it always has. */
    if (!str_eq(unit.name, HOST_UNIT) || files_exist(SYSTEM_SETTINGS)) {
        host_systemctl(h, STRINGS("systemctl", "stop", HOST_UNIT));
    }
    if (is_renamed) {
        swap_close(&h->swap);
        h->has_stopped_service = true;
        if (unit.is_etcd) {
            export_for(h, unit);
        }
        adopt_switch(h, unit, false);
        h->has_stopped_service = false;
    }
    systemctl_forget_failures(h->arena, NULL, HOST_UNIT);
    systemctl_forget_failures(h->arena, NULL, unit.name);
    /* HOST_UNIT itself starts only once it has its former settings back. */
    if (!str_eq(unit.name, HOST_UNIT)) {
        host_systemctl(h, STRINGS("systemctl", "start", "--no-block", unit.name));
    }
    adopt_remove_files(h, unit);
    if (h->saved != NULL) {
        await_old_member(h, unit.name);
    }
    printf("%s runs the member again, with every write.\n", unit.name);
    if (h->saved != NULL) {
        print_check(h);
    }
}

void adopt_undo_after_failure(struct host *h)
{
    if (h->record.phase != PHASE_MEMBER) {
        give_back(h);
    }
}

void adopt_undo(struct host *h, struct old_unit unit, bool is_switched)
{
    if (files_exist(HOST_ADOPTED) && !unit.is_etcd) {
        host_fail(h, "this member was Pintle before its adoption. To go to etcd, export it as "
                     "docs/migrate.md says.");
    }
    if (is_switched && unit.is_etcd && !host_has_etcds_data(h) &&
        !migrate_keeps_original(h->data_dir)) {
        host_fail(h, "the migration is finished, so the cluster's version may be above etcd's. "
                     "docs/migrate.md says how to export all members for an older one.");
    }
    const char *start =
        host_systemctl(h, STRINGS("systemctl", "show", "-p", "ExecStart", unit.name));
    char *program = str_copy(h->arena, str_or(strstr(start, "path="), "path=") + strlen("path="));
    program[strcspn(program, " ")] = '\0';
    if (is_switched && (program[0] == '\0' || (program[0] == '/' && access(program, X_OK) != 0))) {
        host_fail(h, "%s or its program is gone. Install etcd again first.", unit.name);
    }
    const struct adopt_cluster *s = is_switched ? adopt_survey_if_up(h) : NULL;
    printf(
        "The plan is to give this member back to %s.\n"
        "  Pintle stops, and its data is exported with every write. Its files move to "
        "%s/" LAYOUT_KEPT_PINTLE ".\n"
        "  etcd starts with its own settings. Scheduled backups end, and the existing ones stay.\n",
        unit.name, h->data_dir);
    if (adopt_confirm(h, s, "during the export")) {
        if (s != NULL) {
            (void)adopt_prepare_stop(h, s->cluster.members);
        }
        give_back(h);
    }
}
