/* erase.c - see erase.h. */
#include "tools/pintle/state/erase.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#include "api/client/client.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/wire.h"
#include "tools/pintle/state/admin.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"

#define TELL_MS 4000u /* no member is asked after this long */
#define CALL_MS 1500u
#define PAUSE_MS 200

static void tell(struct arena *a, const struct host_record *record, const struct client_tls *tls)
{
    const struct client_options options = {.tls = *tls, .secure = true};
    struct bytes request = {0}; /* an AuthRoleAddRequest */
    struct bytes reply = {0};
    wire_add_bytes(&request, 1,
                   slice_str(str_printf(a, NOTE_ERASED "%" PRIx64, record->member_id)));
    uint64_t end_ms = clock_now_ms(clock_real()) + TELL_MS;
    bool is_told = false;
    for (const struct known_member *m = record->members;
         m != NULL && !is_told && clock_now_ms(clock_real()) < end_ms;
         m = m->next != NULL ? m->next : record->members) {
        struct client *client = NULL;
        struct client_status status;
        is_told = m->id != record->member_id &&
                  client_connect_ready(m->client_url, &options, CALL_MS, &client, NULL) == OK &&
                  client_call(client, "/etcdserverpb.Auth/RoleAdd", bytes_slice(&request), CALL_MS,
                              &status, &reply) == OK &&
                  (status.code == CLIENT_CODE_OK || strstr(status.text, "already exists") != NULL);
        client_close(&client);
        (void)poll(NULL, 0, is_told || m->next != NULL ? 0 : PAUSE_MS);
    }
    bytes_deinit(&request);
    bytes_deinit(&reply);
}

/* Erases the leaf keys, the copies of the record that have these CAs or their predecessors, and the
 * temporary files that a crash in replace_file has left of those or of the record. */
static enum err erase_files(struct arena *a, const char *dir, const struct authorities *cas,
                            struct err_ctx *ec)
{
    const char *const *own = STRINGS(STATE_SERVER ".key", STATE_PEER ".key", STATE_ROOT ".key");
    STRINGS_EACH (print, string_list_with(a, cas->former, keys_fingerprint(a, cas))) {
        own = string_list_with(a, own, str_printf(a, STATE_RECORD ".%s", *print));
    }
    own = keys_are_operators(cas) ? STRINGS(STATE_ADMIN) : own;
    const char *error = NULL;
    STRINGS_EACH (name, file_list(a, dir, &error)) {
        bool is_own = str_in(*name, own);
        STRINGS_EACH (stem, string_list_with(a, own, STATE_RECORD)) {
            is_own |= fnmatch(str_printf(a, "%s.+([0-9]).tmp", *stem), *name, FNM_EXTMATCH) == 0;
        }
        if (is_own && unlink(path_join(a, dir, *name)) != 0 && errno != ENOENT) {
            return files_fail("erase", path_join(a, dir, *name), ec);
        }
    }
    return error != NULL ? err_set(ec, ERR_IO, "%s", error)
                         : files_sync_parent(path_join(a, dir, STATE_RECORD), ec);
}

bool erase_is_due(const char *state_dir, const struct host_record *record)
{
    return record->phase == PHASE_REMOVED &&
           (record->cas.client.key[0] != '\0' || record->cas.peer.key[0] != '\0' ||
            (keys_are_operators(&record->cas) &&
             files_exist(files_join(state_dir, STATE_ADMIN).text)));
}

/* The record loses its keys last, so the next call repeats what a crash has interrupted. The cluster
 * is told only afterwards, with a certificate in memory, so it never hears of an erasure that has
 * not happened. */
enum err erase_keys_if_removed(struct arena *a, const char *state_dir, struct host_record *record,
                               struct err_ctx *ec)
{
    struct authorities *cas = &record->cas;
    if (!erase_is_due(state_dir, record)) {
        return OK;
    }
    struct client_tls tls;
    bool can_tell = !keys_are_operators(cas) && keys_check(cas, NULL) == OK &&
                    keys_issue_root(a, cas, &tls, NULL) == OK;
    enum err e = erase_files(a, state_dir, cas, ec);
    if (e == OK) {
        cas->client.key = cas->peer.key = "";
        e = host_record_save(a, state_dir, record, ec);
    }
    if (e == OK && can_tell) {
        tell(a, record, &tls);
    }
    return e;
}
