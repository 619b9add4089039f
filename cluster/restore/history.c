/* history.c - names and order of histories, and who follows which. */
#include "cluster/restore/history.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/string_list.h"
#include "cluster/keys/rotation.h"
#include "cluster/status/report.h"

const struct shape_member service_note_shape[] = {
    {SHAPE(struct service_note, history, "history", SHAPE_TEXT)},
    {SHAPE(struct service_note, written_s, "time", SHAPE_INT)},
    {SHAPE(struct service_note, is_former, "former", SHAPE_BOOL)},
    {SHAPE(struct service_note, removed, "removed", SHAPE_BOOL)},
    {SHAPE(struct service_note, rejoins, "rejoins", SHAPE_BOOL)},
    {SHAPE_OF(struct service_note, position, "position", store_position_shape)},
    {0},
};

/* The random id of the record's history. It is "" before the first restore, and if the stored
 * record does not describe its last restore. */
static const char *id_of(const struct cluster_record *record)
{
    return record->history.epoch == record->epoch ? str_or(record->history.id, "") : "";
}

static bool has_id(const struct cluster_record *record)
{
    return id_of(record)[0] != '\0';
}

const char *history_name(struct arena *a, const struct cluster_record *record)
{
    return str_printf(a, "%" PRId64 "%s%s", record->epoch, has_id(record) ? "-" : "",
                      id_of(record));
}

int history_compare(const struct cluster_record *x, const struct cluster_record *y)
{
    if (x->epoch != y->epoch) {
        return x->epoch < y->epoch ? -1 : 1;
    }
    return strcmp(id_of(x), id_of(y));
}

bool history_accepts(struct arena *a, const struct cluster_record *own, const char *named)
{
    return named == NULL || str_eq(named, history_name(a, own));
}

bool history_holds_only(const struct cluster_record *record, const char *digest)
{
    return has_id(record) && record->history.unwritten &&
           str_eq(record->history.digest, str_or(digest, ""));
}

static const char *const *newest_of(const char *const *list)
{
    size_t n = string_list_count(list);
    return n > HISTORY_ANCESTORS_MAX ? list + (n - HISTORY_ANCESTORS_MAX) : list;
}

static void inherit(struct arena *a, struct cluster_history *next,
                    const struct cluster_record *parent)
{
    next->ancestors = string_list_union(a, next->ancestors, parent->history.ancestors);
    next->ancestors = string_list_union(a, next->ancestors, STRINGS(history_name(a, parent)));
    next->overruled = string_list_union(a, next->overruled, parent->history.overruled);
    next->epoch = next->epoch > parent->epoch ? next->epoch : parent->epoch + 1;
    next->access_epoch = MAX(next->access_epoch, parent->history.access_epoch);
}

static void add_taken(struct cluster_history *history, struct store_position position)
{
    if (history->n_taken == ARRAY_LEN(history->taken)) {
        memmove(history->taken, history->taken + 1, --history->n_taken * sizeof(position));
    }
    history->taken[history->n_taken++] = position;
}

void history_take(struct cluster_record *record, struct store_position position)
{
    add_taken(&record->history, position);
}

bool history_counts_write(struct slice key)
{
    STRINGS_EACH (part,
                  STRINGS("/leases/", "/masterleases/", "/peerserverleases/", "/events/",
                          "/minions/", "/csinodes/", "/endpointslices/", "/services/endpoints/",
                          "/configmaps/kube-system/" RECORD_CONFIG_MAP)) {
        /* The resource comes first after the API's prefix. Elsewhere the word is a namespace. */
        const uint8_t *rest = key.len > 0 ? memchr(key.data + 1, '/', key.len - 1) : NULL;
        if (rest != NULL &&
            str_skip(&(struct slice){rest, key.len - (size_t)(rest - key.data)}, *part)) {
            return false;
        }
    }
    return !slice_eq(key, slice_str("compact_rev_key")) && !str_skip(&key, "/pintle/");
}

void history_begin(struct arena *a, struct cluster_record *record,
                   const struct history_start *start)
{
    struct cluster_history next = {.epoch = start->now_s,
                                   .id = start->id,
                                   .by = start->by,
                                   .time_s = start->now_s,
                                   .forced = start->forced,
                                   .gone = start->gone,
                                   .digest = start->digest,
                                   .unwritten = start->digest != NULL,
                                   .copy_of = ""};
    inherit(a, &next, record);
    bool recovers = start->digest == NULL;
    for (size_t i = 0; recovers && i < record->history.n_taken; i++) {
        add_taken(&next, record->history.taken[i]);
    }
    for (size_t i = 0; start->replaced != NULL && start->replaced[i] != NULL; i++) {
        const char *name = history_name(a, start->replaced[i]);
        if (recovers && !str_in(name, next.ancestors)) { /* it takes nothing of that history */
            add_taken(&next, (struct store_position){.history = name});
        }
        inherit(a, &next, start->replaced[i]);
    }
    next.access_epoch = start->backup_access ? next.epoch : next.access_epoch;
    next.ancestors = newest_of(next.ancestors);
    next.overruled = start->forced ? next.ancestors : newest_of(next.overruled);
    record->history = next;
    record->epoch = next.epoch;
    record->restored = true;
}

void history_carry(struct cluster_record *stored, const struct cluster_record *copy)
{
    if (copy != NULL && copy->restored) {
        stored->epoch = copy->epoch;
        stored->history = copy->history;
    }
    stored->restored = false;
}

/* A store can be from an earlier history than the host's copy, as when a volume comes back that was
 * missing during a restore. Serving it would strand the nodes, which never go back to an earlier
 * history by themselves. */
const char *history_check_store(const struct cluster_record *stored,
                                const struct cluster_record *copy)
{
    return copy != NULL && history_compare(stored, copy) < 0
               ? "the store is from before this host's last restore. Put the right store back, or "
                 "run `pintle-kube restore` to go on from this one"
               : NULL;
}

/* --- whom to follow --- */

/* The report in the probe `i`, if it comes from a server of this cluster; else NULL. */
static const struct server_report *report_of(const struct history_view *view, size_t i)
{
    const struct server_report *report = view->probes[i].report;
    return report != NULL && str_eq(report->record.id, view->own->id) ? report : NULL;
}

/* Whether a store at `taken` has each write of one at `own`. A log that ends in a later term has
 * all that an earlier one has committed. If `own` has the later term, the end of `taken` may never
 * have been committed, so equal revisions prove nothing, and the last writes have to be the same. */
static bool has_writes_of(const struct store_position *taken, const struct store_position *own)
{
    return own->written == 0 || own->term < taken->term ||
           (own->written <= taken->revision &&
            (own->term == taken->term || str_eq(own->digest, str_or(taken->digest, ""))));
}

/* A restore of a file gives up the writes from before it ran, and a recovery gives up none. The key
 * for Secrets always goes back with a backup, so its rotation does not count. */
const char *history_lacks(struct arena *a, const struct cluster_record *own,
                          const struct service_note *note, const struct cluster_record *later)
{
    const struct rotation_progress *rotation = &own->rotation;
    bool is_only_encryption =
        string_list_count(rotation->parts) == 1 &&
        str_eq(rotation->parts[0], rotation_part_names[ROTATE_ENCRYPTION_KEY]);
    if (rotation->serial - (!rotation->finished || is_only_encryption) > later->rotation.serial &&
        own->epoch >= later->history.access_epoch) {
        return "keys";
    }
    const struct service_note known = service_note_for(a, note, own);
    bool lacks = is_set(later->history.digest) && known.written_s > later->history.time_s &&
                 str_in(known.history, later->history.ancestors);
    for (size_t i = 0; i < later->history.n_taken; i++) {
        if (str_eq(later->history.taken[i].history, known.history)) {
            lacks = !has_writes_of(&later->history.taken[i], &known.position);
            if (!lacks) {
                break;
            }
        }
    }
    return lacks && !str_in(known.history, later->history.overruled) ? "writes" : NULL;
}

/* Whether this host may give up its history for the one in `later`. No server may if that lacks
 * something of its own. Any host may if a restore with --force has overruled its history. Otherwise
 * a worker, which has no data to lose, may when no server of its own history has a leader. A server
 * may if --gone has named it, or if both histories were restored from the same data and its own has
 * taken no user's write. */
static bool may_follow(struct arena *a, const struct history_view *view,
                       const struct cluster_record *later)
{
    const char *own = history_name(a, view->own);
    if (view->server != NULL && history_lacks(a, view->own, view->note, later) != NULL) {
        return false;
    }
    if (str_in(own, later->history.overruled)) {
        return true;
    }
    bool serves = false;
    bool loses_nothing = history_holds_only(view->own, later->history.digest);
    for (size_t i = 0; i < view->n_probes; i++) {
        const struct server_report *report = report_of(view, i);
        if (report != NULL && history_compare(&report->record, view->own) == 0) {
            serves |= report->has_leader;
            /* This host's copy may lag, so any server that knows of a write counts. */
            loses_nothing &= report->record.history.unwritten;
        }
    }
    if (view->server == NULL) {
        return !serves;
    }
    bool is_named =
        str_in(view->server, later->history.gone) && str_in(own, later->history.ancestors);
    return has_id(later) && (is_named || loses_nothing);
}

struct history_choice history_choose(struct arena *a, const struct history_view *view)
{
    struct history_choice choice = {0};
    for (size_t i = 0; view->own != NULL && i < view->n_probes; i++) {
        const struct server_probe *probe = &view->probes[i];
        const struct server_report *report = report_of(view, i);
        int order = report != NULL ? history_compare(&report->record, view->own) : -1;
        if (order < 0 || !report->has_leader) {
            continue;
        }
        if (order > 0 && !may_follow(a, view, &report->record)) {
            choice.is_split = true;
        } else if (choice.best == NULL ||
                   record_is_newer(&report->record, &choice.best->report->record)) {
            choice.best = probe;
            choice.moves = order > 0;
        }
    }
    return choice;
}

struct service_note service_note_for(struct arena *a, const struct service_note *note,
                                     const struct cluster_record *record)
{
    const char *name = history_name(a, record);
    bool counts = note != NULL && str_eq(str_or(note->history, ""), name);
    return counts ? *note : (struct service_note){.history = name};
}
