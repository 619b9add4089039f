/* report.c - the answer of ROUTE_STATUS. */
#include <sys/stat.h>

#include "api/kube/identity/identity.h"
#include "api/kube/object/json.h"
#include "api/kube/object/names.h"
#include "api/kube/request/reply.h"
#include "api/store/local.h"
#include "controllers/hosts/token.h"
#include "controllers/kubelet/host/files.h"
#include "tools/lib/backup/archive.h"
#include "tools/lib/backup/attachment.h"
#include "tools/lib/backup/retention.h"
#include "tools/lib/backup/schedule.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/host/server/internal.h"
#include "tools/lib/host/server/sharing.h"
#include "tools/lib/host/state.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/home.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"

static int64_t changed_at_s(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_mtime : 0;
}

/* The name tells when the snapshot was begun. The file's time changes with a copy. */
static int64_t begun_at_s(struct arena *a, const char *path)
{
    int stem_bytes = (int)archive_stem_length(path, ARCHIVE_SNAPSHOT);
    int64_t named_s = backup_name_of(str_printf(a, "%.*s", stem_bytes, path)).time_s;
    return named_s != 0 ? named_s : changed_at_s(path);
}

static bool holds_keys(const char *path)
{
    struct bytes keys = {0};
    bool found = attachment_read(path, &keys, NULL) == OK;
    bytes_deinit(&keys);
    return found;
}

static bool is_confirmed(const char *path)
{
    struct backup_label label;
    return !backup_label_read(path, &label) || !label.unconfirmed;
}

static int newest_first(const struct val *x, const struct val *y)
{
    return strcmp(y->string, x->string);
}

/* Only a server that `up` has started adds its keys. */
static int64_t last_backup_s(struct arena *a, const struct program *p, bool adds_keys)
{
    const char *folder = plane_backup_folder(a, p);
    int64_t last_s = 0;
    struct val *names = host_list(a, folder);
    val_sort(names, newest_first); /* so that few files are read */
    VAL_EACH (name, names) {
        const char *path = path_join(a, folder, name->string);
        int64_t at_s = str_ends(path, ARCHIVE_SNAPSHOT) ? begun_at_s(a, path) : 0;
        last_s =
            at_s > last_s && is_confirmed(path) && (!adds_keys || holds_keys(path)) ? at_s : last_s;
    }
    return last_s;
}

/* When the second backup after `last_s` is due by the operator's own schedule; 0: there is none. */
static int64_t second_due_s(struct arena *a, const struct program *p, int64_t last_s)
{
    const char *text = plane_store_flag(p, "--snapshot-schedule=");
    int64_t due_s =
        last_s != 0 ? last_s : retention_began_s(datadir_path(a, &p->host, "store/" LAYOUT_SNAP));
    struct cron schedule;
    if (text == NULL || due_s == 0 || backup_schedule_parse(a, text, &schedule) != NULL) {
        return 0;
    }
    for (int i = 0; i < 2 && due_s != CRON_NEVER; i++) {
        due_s = backup_schedule_next(&schedule, due_s);
    }
    return due_s;
}

/* It needs no quorum. */
struct kube_status *route_status(struct server_pass *s, struct route_call *call)
{
    struct val *answer = call->answer;
    struct arena *a = s->arena;
    const struct host_server *k = s->server;
    const struct program *p = k->program;
    const struct member_status member = member_status(k->port->member);
    val_set_str(a, answer, "member", stored_id_text(a, member_id(k->port->member)));
    val_set_bool(a, answer, "hasLeader", member.leader != 0);
    val_set_bool(a, answer, "leads", member.is_leader);
    val_set_bool(a, answer, "outdated", k->outdated_ms != 0);
    val_add_nonempty(a, answer, "refusal", store_local_refusal(k->store));
    int64_t last_s = last_backup_s(a, p, k->member->enrolled_name != NULL);
    val_set_int(a, answer, "lastBackup", last_s);
    val_set_int(a, answer, "secondBackupDue", second_due_s(a, p, last_s));
    if (option_text(p->flags, "backup-url") != NULL) {
        val_set_int(a, answer, "bucketLagSeconds", (int64_t)(k->bucket_lag_ms / 1000));
    }
    if (plane_has_default_backups(p, k->member)) {
        val_set_int(a, answer, "backupsSince",
                    changed_at_s(datadir_path(a, &p->host, DATADIR_HOST)));
    }
    val_set_int(a, answer, "certificateExpiry",
                pki_validity_of_files(a, datadir_path(a, &p->host, "pki/apiserver")).until_s);
    val_set_int(a, answer, "authorityExpiry",
                pki_validity_of_files(a, datadir_path(a, &p->host, "authority/ca")).until_s);
    const struct service_note served = service_note_load(a, &p->host);
    val_set_int(a, answer, "time", pki_now_s());
    val_add(answer, "served", shape_encode(a, service_note_shape, &served));
    const struct files_report files = sharing_report(k->sharing, a);
    val_add(answer, "files", shape_encode(a, files_report_shape, &files));
    val_add(answer, "members", stored_members_tree(a, k));
    val_put(a, answer, "record",
            tree_record_parse(a, file_read_bytes(a, datadir_path(a, &p->host, DATADIR_RECORD))));
    return NULL;
}
