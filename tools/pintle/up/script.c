/* script.c - what scripts need of a command: --dry-run, and its result as JSON; see host.h. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/json.h"
#include "base/string_list.h"
#include "base/utf8.h"
#include "recovery/migrate/layout.h"
#include "recovery/offsite/janitor.h"
#include "tools/pintle/up/host.h"

void host_reserve_output(struct host *h)
{
    h->json_fd = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (h->json_fd < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0) {
        host_fail(h, "cannot write to standard output");
    }
}

/* Leaves the field out if it has no value. JSON must be UTF-8, and a path in an error need not be. */
static void add_field(struct host *h, struct bytes *out, const char *name, const char *value)
{
    char *text = str_copy(h->arena, str_or(value, ""));
    bool is_valid = utf8_valid(slice_str(text));
    for (char *c = text; !is_valid && *c != '\0'; c++) {
        *c = (char)((unsigned char)*c < 0x80 ? *c : '?');
    }
    if (text[0] != '\0') {
        bytes_printf(out, ",\"%s\":", name);
        json_add_string(out, text);
    }
}

bool host_report(struct host *h, const char *error)
{
    if (h->json_fd <= 0) {
        return true;
    }
    struct bytes out = {0};
    bytes_printf(&out, "{\"changed\":%s,\"dry_run\":%s", h->change != NULL ? "true" : "false",
                 h->is_dry_run ? "true" : "false");
    add_field(h, &out, "change", h->change);
    add_field(h, &out, "error", error);
    if (error == NULL) {
        add_field(h, &out, "name", host_setting(h, OPT_NAME));
        add_field(h, &out, "url", host_url(h, OPT_ADVERTISE_CLIENT_URLS));
    }
    if (error == NULL && h->record.cluster_id != 0) {
        add_field(h, &out, "cluster_id", str_printf(h->arena, "%" PRIx64, h->record.cluster_id));
        add_field(h, &out, "member_id", str_printf(h->arena, "%" PRIx64, h->record.member_id));
    }
    bool is_written = dprintf(h->json_fd, "%s}\n", str_take_bytes(h->arena, &out)) > 0;
    file_close(h->json_fd);
    h->json_fd = 0;
    return is_written;
}

_Noreturn void host_finish(struct host *h)
{
    janitor_end();
    if (fflush(stdout) != 0 || ferror(stdout) || !host_report(h, NULL)) {
        host_fail(h, "cannot write to standard output");
    }
    exit(0);
}

void host_change(struct host *h, const char *what)
{
    h->change = str_or(h->change, what);
    if (!h->is_dry_run) {
        return;
    }
    if (h->settings != h->saved) {
        host_print_choices(h);
    }
    STRINGS_EACH (setting, h->saved != NULL ? h->settings : NULL) {
        if (!str_in(*setting, h->saved)) {
            printf("The setting %.*s would change.\n", (int)strcspn(*setting, "="), *setting);
        }
    }
    printf("The dry run ends here. The command would now %s.\n", what);
    host_finish(h);
}

void host_refuse_running(struct host *h)
{
    struct vfs_file *lock = NULL;
    const char *path = path_join(h->arena, h->data_dir, LAYOUT_LOCK);
    if (vfs_real()->ops->open(vfs_real(), path, 0, &lock, NULL) == OK) {
        enum err e = lock->ops->lock(lock, NULL);
        lock->ops->close(lock);
        if (e == ERR_LOCKED) {
            host_fail(h, "a member runs in %s. Stop it, and repeat this command.", h->data_dir);
        }
    }
}
