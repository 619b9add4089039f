/* local_member.c - see local_member.h. */
#include "tools/pintlectl/local_member.h"

#include <fcntl.h>

#include "api/client/detour.h"
#include "base/files.h"
#include "base/linked.h"
#include "base/local_address.h"
#include "base/string_list.h"
#include "base/text.h"
#include "base/url.h"
#include "tools/lib/report/collect.h"
#include "tools/lib/report/settings.h"
#include "tools/pintle/state/admin.h"
#include "tools/pintle/state/record.h"
#include "tools/pintlectl/advice.h"

extern const struct flag flag_table[]; /* the server's */

/* Adds the settings of one file to `s`. In YAML, the section peer-transport-security has the same
 * keys as the section for clients, and would override them, so it is skipped. */
static void read_settings(struct settings *s, const char *path, bool is_yaml)
{
    struct bytes file = {0};
    struct bytes kept = {0};
    const char *unread = collect_file(AT_FDCWD, path, 0, &file);
    (void)unread; /* an unreadable file gives no settings */
    if (!is_yaml) {
        const char *problem = settings_read_variables(s, bytes_slice(&file));
        if (problem != NULL) {
            advise("the member does not get all of its settings as they are written",
                   str_printf(s->arena, "%s: %s", path, problem), "correct that file");
        }
        bytes_deinit(&file);
        return;
    }
    bool is_for_peers = false;
    STRINGS_EACH (line, str_split(s->arena, str_take_bytes(s->arena, &file), '\n')) {
        if (strchr(" \t\r#", (*line)[0]) == NULL) {
            is_for_peers = str_starts(*line, "peer-transport-security:");
        }
        bytes_printf(&kept, "%s\n", is_for_peers ? "" : *line);
    }
    settings_read_file(s, bytes_slice(&kept));
    bytes_deinit(&kept);
}

static const char *value_of(const struct settings *s, const char *name)
{
    for (size_t i = s->n; i-- > 0;) {
        if (str_eq(s->items[i].name, name)) {
            return s->items[i].value[0] != '\0' ? s->items[i].value : NULL;
        }
    }
    return NULL;
}

static const char *first_url(const struct settings *s, const char *name)
{
    const char *urls = value_of(s, name);
    return urls != NULL ? str_trim(s->arena, str_split(s->arena, urls, ',')[0]) : NULL;
}

/* Gives `m` the credentials of a state directory. The record says which kind they are, because the
 * files of another kind may be left from an earlier cluster. */
static void take_credentials(struct arena *a, const char *state_dir, struct local_member *m)
{
    struct admin admin = {.tls = {.ca_file = path_join(a, state_dir, STATE_CLIENT_CA),
                                  .cert_file = path_join(a, state_dir, STATE_ROOT ".crt"),
                                  .key_file = path_join(a, state_dir, STATE_ROOT ".key")}};
    struct host_record record;
    struct err_ctx ec = {{0}};
    if (host_record_load(a, state_dir, &record, &ec) == OK && record.cas.name != NULL) {
        const char *unread = NULL; /* the member's refusal then says what is missing */
        admin = admin_load(a, state_dir, &unread);
    }
    admin.tls.detour = m->tls.detour;
    m->tls = admin.tls;
    m->user = admin.user;
    m->password = admin.password;
}

struct local_member local_member_find(struct arena *a, const char *const *settings_files)
{
    struct settings s = {.arena = a, .tables = (const struct flag *const[]){flag_table, NULL}};
    STRINGS_EACH (path, settings_files) {
        read_settings(&s, *path, str_ends(*path, ".yml") || str_ends(*path, ".yaml"));
    }
    const char *config_file = value_of(&s, "config-file");
    if (config_file != NULL) {
        s.n = 0; /* a member with a configuration file ignores its variables */
        read_settings(&s, config_file, true);
    }
    const char *state_dir = value_of(&s, "state-dir");
    const struct client_tls own = {.ca_file = value_of(&s, "trusted-ca-file"),
                                   .cert_file = value_of(&s, "cert-file"),
                                   .key_file = value_of(&s, "key-file")};
    struct local_member m = {.endpoint = first_url(&s, "advertise-client-urls"),
                             .listen_url = first_url(&s, "listen-client-urls"),
                             .metrics_url = first_url(&s, "listen-metrics-urls"),
                             .backups = value_of(&s, "snapshot-dir"),
                             .tls = own};
    m.endpoint = str_or(m.endpoint, m.listen_url);
    m.tls.detour =
        detour_between(a, str_or(m.endpoint, ""), str_or(value_of(&s, "listen-client-urls"), ""));
    if (state_dir != NULL) { /* the member's own certificate may lack clientAuth */
        take_credentials(a, state_dir, &m);
    }
    return m;
}

static void warn_if_moved(struct arena *a, const char *listen_url)
{
    const char *address = str_of_slice(a, url_split(slice_str(listen_url)).host.name);
    if (local_address_is_missing(address)) {
        advise("this host has moved, or is a copy of another one",
               str_printf(a, "it lacks the address %s, at which its member listens", address),
               "run `pintle up` here, which says what to do");
    }
}

/* The client URLs of all members, with this host's first. Its own URL comes from the settings if
 * they have one, because the record lacks it until the member has served. */
static const char *const *endpoints_in(struct arena *a, const struct host_record *record,
                                       const char *own_url)
{
    const struct known_member *self = host_record_find(record->members, record->member_id);
    const char *const *urls = NULL;
    own_url = str_or(own_url, self != NULL ? self->client_url : "");
    urls = own_url[0] != '\0' ? string_list_with(a, urls, own_url) : urls;
    LINKED_EACH (m, record->members) {
        if (m != self && m->client_url[0] != '\0') {
            urls = string_list_union(a, urls, STRINGS(m->client_url));
        }
    }
    return urls;
}

struct local_host local_host_find(struct arena *a)
{
    const char *dir = host_record_default_dir(a);
    struct local_host h = {0};
    if (dir == NULL) {
        return h;
    }
    h.is_system = str_eq(dir, SYSTEM_STATE_DIR);
    const char *settings = h.is_system ? SYSTEM_SETTINGS : path_join(a, dir, "member.env");
    const char *overrides =
        h.is_system ? LOCAL_MEMBER_SETTINGS_FILE : path_join(a, dir, "overrides.env");
    if (files_exist(settings)) {
        h.settings_files = string_list_concat(a, NULL, STRINGS(settings, overrides));
        h.member = local_member_find(a, h.settings_files);
    }
    struct host_record record = {0};
    struct err_ctx ec = {{0}};
    if (files_exist(path_join(a, dir, STATE_RECORD)) &&
        host_record_load(a, dir, &record, &ec) != OK) {
        advise(
            "cannot read this host's record of its cluster", ec.text,
            "give --endpoints, --cacert, --cert and --key, or run the command on another member");
    } else if (record.phase == PHASE_ADDED || record.phase == PHASE_MEMBER) {
        h.endpoints = endpoints_in(a, &record, h.member.endpoint);
        take_credentials(a, dir, &h.member);
        warn_if_moved(a, str_or(h.member.listen_url, ""));
    }
    return h;
}
