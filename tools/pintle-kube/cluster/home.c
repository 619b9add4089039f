/* home.c - see home.h. */
#include "tools/pintle-kube/cluster/home.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "base/replace.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/flags_file.h"
#include "tools/lib/host/pki.h"
#include "tools/lib/migrate/files.h"
#include "tools/lib/migrate/layout.h"
#include "tools/pintle-kube/cluster/record.h"
#include "wal/wal.h"

static const struct flag flags_of_home[] = {
    {"data-dir", 0, FLAG_STRING, DATADIR_DEFAULT, "directory for data, keys and admin.kubeconfig"},
    {0},
};
const struct option_group home_options = {.flags = flags_of_home};

struct enrolment home_enrolment(struct arena *a, const struct program *p)
{
    if (!datadir_has(a, &p->host, DATADIR_HOST)) {
        return (struct enrolment){0};
    }
    const char *path = datadir_path(a, &p->host, DATADIR_HOST);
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
    options_check(datadir_write(a, &p->host, DATADIR_HOST, kube_json_encode(a, file, NULL)));
}

struct val *home_record(struct arena *a, const struct program *p)
{
    return tree_record_load(a, datadir_path(a, &p->host, DATADIR_RECORD));
}

struct val *home_flags(struct arena *a, const struct program *p)
{
    struct val *flags = NULL;
    options_check(flags_file_load(a, &p->host, &flags));
    return flags;
}

void home_save_flags(struct arena *a, const struct program *p, const struct val *flags)
{
    options_check(flags_file_save(a, &p->host, flags));
}

struct val *home_node_flags(struct arena *a, const struct val *flags)
{
    struct val *words = val_new_list(a);
    STRINGS_EACH (word, flags_file_node_words(a, flags)) {
        val_push(words, val_new_str(a, *word));
    }
    return words;
}

void home_check_restore(struct program *p)
{
    if (datadir_has(p->arena, &p->host, DATADIR_RESTORING)) {
        options_fail(
            "a restore was cut short: run `pintle-kube restore` again, with the same file");
    }
}

const char *home_set_store_aside(struct arena *a, const struct program *p)
{
    const char *member = datadir_path(a, &p->host, "store/" LAYOUT_MEMBER);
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

struct val *request_or_fail(struct arena *a, const struct program *p, const char *name,
                            const char *role, const char *addresses)
{
    struct val *request = NULL;
    options_check(credentials_request(a, &p->host, name, role, addresses, &request));
    return request;
}
