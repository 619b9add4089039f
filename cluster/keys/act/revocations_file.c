/* revocations_file.c - see revocations_file.h. */
#include "cluster/keys/act/revocations_file.h"

#include "cluster/host/act/datadir.h"
#include "cluster/system/store_files.h"

void revocations_add(struct revocations_found *found, struct revocations *state)
{
    if (state != NULL) {
        ASSERT(found->n < REVOCATIONS_FOUND_MAX);
        found->states[found->n++] = state;
    }
}

struct revocations *revocations_load(struct arena *a, const struct host *host, const char **error)
{
    struct slice text = datadir_read(a, host, REVOCATIONS_FILE, error);
    struct revocations *state = revocations_parse(a, text);
    if (state == NULL && text.len > 0 && *error == NULL) {
        *error = str_printf(a, "%s is damaged", datadir_path(a, host, REVOCATIONS_FILE));
    }
    return state;
}

const char *revocations_save(struct arena *a, const struct host *host,
                             const struct revocations *state)
{
    return datadir_update(a, host, REVOCATIONS_FILE, slice_str(revocations_text(a, state)));
}

const char *revocations_keep(struct arena *a, const struct host *host,
                             struct revocations_found *found)
{
    revocations_add(found, revocations_load(a, host, &found->unread));
    struct restore_content own = {0};
    const char *unread = datadir_has_store(a, host) ? store_files_read_own(a, host, &own) : NULL;
    found->unread = str_or(found->unread, unread);
    found->position = own.position;
    revocations_add(found, own.revocations);
    found->newest = found->n > 0 ? revocations_newest(a, found->states, found->n) : NULL;
    return found->newest != NULL ? revocations_save(a, host, found->newest) : NULL;
}
