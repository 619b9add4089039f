/* home.c - see home.h. */
#include "tools/pintle-kube/cluster/home.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "base/replace.h"
#include "tools/cli/flags.h"
#include "tools/lib/migrate/files.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/pki.h"
#include "wal/wal.h"

static const struct flag flags_of_home[] = {
    {"data-dir", 0, FLAG_STRING, HOME_DEFAULT, "directory for data, keys and admin.kubeconfig"},
    {0},
};
const struct option_group home_options = {.flags = flags_of_home};

const char *home_path(struct arena *a, const struct program *p, const char *name)
{
    const char *directory = option_text(p->flags, "data-dir");
    if (directory == NULL) {
        options_fail("--data-dir must not be empty");
    }
    return str_printf(a, "%s/%s", directory, name);
}

bool home_has(struct arena *a, const struct program *p, const char *name)
{
    return files_exist(home_path(a, p, name));
}

const char *home_write(struct arena *a, const struct program *p, const char *name,
                       struct slice content)
{
    struct err_ctx ec = {{0}};
    return replace_file(home_path(a, p, name), content, 0600, &ec) == OK ? NULL
                                                                         : str_copy(a, ec.text);
}

struct enrolment home_enrolment(struct arena *a, const struct program *p)
{
    if (!home_has(a, p, HOME_HOST)) {
        return (struct enrolment){0};
    }
    const char *path = home_path(a, p, HOME_HOST);
    const struct val *host = options_load_file(a, path);
    if (val_get_str(host, "name") == NULL) {
        options_fail("%s names no host", path);
    }
    return (struct enrolment){val_get_str(host, "name"), val_str_is(host, "role", "server")};
}

void home_enrol(struct program *p, struct enrolment host)
{
    struct arena *a = p->arena;
    struct val *file = val_new_map(a);
    val_set_str(a, file, "name", host.name);
    val_set_str(a, file, "role", host.is_server ? "server" : "worker");
    options_check(home_write(a, p, HOME_HOST, kube_json_encode(a, file, NULL)));
}

struct val *home_record(struct arena *a, const struct program *p)
{
    return record_load(a, home_path(a, p, HOME_RECORD));
}

struct val *home_flags(struct arena *a, const struct program *p)
{
    return home_has(a, p, HOME_FLAGS) ? options_load_file(a, home_path(a, p, HOME_FLAGS))
                                      : val_new_map(a);
}

void home_save_flags(struct arena *a, const struct program *p, const struct val *flags)
{
    if (!val_equal(flags, home_flags(a, p))) {
        struct bytes text = {0};
        kube_yaml_write(&text, flags);
        options_check(home_write(a, p, HOME_FLAGS, slice_str(str_take_bytes(a, &text))));
    }
}

/* The parser of flags splits a list at commas, also at those within a value. */
struct val *home_node_flags(struct arena *a, const struct val *flags)
{
    struct val *words = val_new_list(a);
    const struct val *given = val_get(flags, "node-flag");
    if (val_is(given, VAL_STRING)) {
        val_push(words, val_new_str(a, given->string));
    }
    VAL_EACH (piece, given) {
        const char *text = val_str(piece, "");
        if (words->len > 0 && text[0] != '-') {
            val_assign(words->last,
                       val_new_str(a, str_printf(a, "%s,%s", words->last->string, text)));
        } else {
            val_push(words, val_new_str(a, text));
        }
    }
    return words;
}

void home_check_restore(struct program *p)
{
    if (home_has(p->arena, p, HOME_RESTORING)) {
        options_fail(
            "a restore was cut short: run `pintle-kube restore` again, with the same file");
    }
}

/* A start that fails early leaves folders, but neither a log nor a store. */
bool home_has_store(struct arena *a, const struct program *p)
{
    bool has_log = false;
    struct err_ctx ec = {{0}};
    enum err e = wal_exists(vfs_real(), home_path(a, p, "store/" LAYOUT_WAL), &has_log, &ec);
    return has_log || (e != OK && e != ERR_NOT_FOUND) ||
           home_has(a, p, "store/" LAYOUT_SNAP "/" LAYOUT_STORE) ||
           files_kind(home_path(a, p, "store/" LAYOUT_SNAP "/" LAYOUT_ETCD_STORE)) == FILE_BBOLT;
}

const char *home_set_store_aside(struct arena *a, const struct program *p)
{
    const char *member = home_path(a, p, "store/" LAYOUT_MEMBER);
    if (!files_exist(member)) {
        return NULL;
    }
    const char *aside = NULL;
    for (int64_t stamp = pki_now_s(); aside == NULL || files_exist(aside); stamp++) {
        aside = str_printf(a, "%s.%" PRId64, member, stamp);
    }
    struct err_ctx ec = {{0}};
    options_require(files_move(member, aside, &ec), &ec);
    return aside;
}
