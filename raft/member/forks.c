/* forks.c - see forks.h.
 *
 * The records travel where etcd and release 0.7 do not look: in the context of an append, and as
 * the only entry of a heartbeat or a MsgSnap. The index of that entry is the leader's commit index.
 */
#include "base/rare.h"
#include "raft/core/rival.h"
#include "raft/member/internal.h"

static_assert(2 * TERM_RECORD_BYTES <= RAFT_CONTEXT_BYTES_MAX,
              "an append has room for two records");

/* --- this member's records --- */

static struct term_record record_of_entry(const struct raft_entry *e, uint64_t previous_term)
{
    uint64_t id = e->type == RAFT_ENTRY_NORMAL ? history_term_id(buf_slice(e->data)) : 0;
    return (struct term_record){e->term, e->index, previous_term, id};
}

/* The record of the first entry in raft's memory whose term is at least `term`. It is all zero if
 * there is no such entry. */
static struct term_record record_in_memory(const struct member *m, const struct raft_status *log,
                                           uint64_t term)
{
    uint64_t low = log->first_index;
    uint64_t high = log->last_index + 1;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        bool is_before = raft_term_of(m->raft, middle) < term;
        low = is_before ? middle + 1 : low;
        high = is_before ? high : middle;
    }
    return low > log->last_index
               ? (struct term_record){0}
               : record_of_entry(raft_entry_at(m->raft, low), raft_term_of(m->raft, low - 1));
}

/* The table has the applied terms, and raft's memory has the later ones. */
static struct term_record own_record(const struct member *m, const struct raft_status *log,
                                     uint64_t term)
{
    struct slice table = bytes_slice(&m->terms);
    size_t low = 0;
    size_t high = terms_count(table);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        struct term_record record = terms_at(table, middle);
        if (record.term == term) {
            return record;
        }
        low = record.term < term ? middle + 1 : low;
        high = record.term < term ? high : middle;
    }
    struct term_record record = record_in_memory(m, log, term);
    return record.term == term ? record : (struct term_record){0};
}

static void add_record(struct bytes *table, struct term_record record)
{
    terms_encode(record, bytes_reserve(table, TERM_RECORD_BYTES));
    table->len += record.id != 0 ? TERM_RECORD_BYTES : 0;
}

void forks_draw(struct member *m)
{
    struct buf *entry = history_draw_term_entry(m);
    raft_set_term_entry(m->raft, entry);
    buf_unref(&entry);
}

bool forks_begin_term(struct member *m, const struct raft_entry *entry)
{
    struct term_record record = record_of_entry(entry, engine_applied_term(m->engine));
    if (record.id == 0) {
        return false;
    }
    while (terms_count(bytes_slice(&m->terms)) >= FORKS_TERMS_MAX) {
        engine_remove_term(m->engine, terms_at(bytes_slice(&m->terms), 0).term);
        m->terms.len -= TERM_RECORD_BYTES;
        memmove(m->terms.data, m->terms.data + TERM_RECORD_BYTES, m->terms.len);
    }
    add_record(&m->terms, record);
    engine_add_term(m->engine, record);
    return true;
}

/* --- the leader --- */

static bool is_from_leader(const struct raft_message *message)
{
    return message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT ||
           message->type == RAFT_MSG_SNAP;
}

static void add_to_context(struct raft_message *append, struct term_record record)
{
    if (record.id != 0) {
        terms_encode(record, append->context + append->context_len);
        append->context_len += TERM_RECORD_BYTES;
    }
}

/* Takes `message`, which has no entries, and returns an equal one with `table` as its entry. */
static struct raft_message *with_entry(struct raft_message *message, struct slice table,
                                       uint64_t commit)
{
    struct raft_message *larger = raft_message_create(message->type, 1);
    struct raft_entry *entries = larger->entries;
    *larger = *message;
    larger->entries = entries;
    larger->n_entries = 1;
    entries[0] = (struct raft_entry){.index = commit, .data = buf_copy(table)};
    message->snapshot = NULL;
    raft_message_destroy(&message);
    return larger;
}

struct raft_message *forks_attach(struct member *m, struct raft_message *message)
{
    if (!is_from_leader(message)) {
        return message;
    }
    struct raft_status log;
    raft_status(m->raft, &log);
    if (log.last_term != message->term) {
        raft_message_destroy(&message);
        return NULL;
    }
    if (message->type == RAFT_MSG_APP) {
        if (message->log_term != message->term) {
            add_to_context(message, own_record(m, &log, message->log_term));
        }
        add_to_context(message, own_record(m, &log, message->term));
        return message;
    }
    if (message->type == RAFT_MSG_HEARTBEAT) {
        uint8_t record[TERM_RECORD_BYTES];
        terms_encode(own_record(m, &log, message->term), record);
        return with_entry(message, slice_of(record, sizeof(record)), log.hard_state.commit);
    }
    struct bytes table = {0};
    bytes_add(&table, m->terms.data, m->terms.len);
    for (uint64_t term = engine_applied_term(m->engine); term < log.last_term;) {
        struct term_record record = record_in_memory(m, &log, term + 1);
        add_record(&table, record);
        term = record.term != 0 ? record.term : log.last_term;
    }
    message = with_entry(message, bytes_slice(&table), log.hard_state.commit);
    bytes_deinit(&table);
    return message;
}

/* --- the follower --- */

static struct slice table_of(const struct raft_message *message)
{
    if (message->type == RAFT_MSG_APP) {
        return slice_of(message->context, message->context_len);
    }
    return buf_slice(message->n_entries == 1 ? message->entries[0].data : NULL);
}

static uint64_t commit_of(const struct raft_message *message)
{
    bool has_table = message->type != RAFT_MSG_APP && message->n_entries == 1;
    return has_table ? message->entries[0].index : message->commit;
}

struct slice forks_of_snapshot(const struct raft_message *message)
{
    /* The sender reads its store later than it has made the message. A later leader may have
     * replaced its uncommitted entries by then, unless the store has reached the message's term. */
    const struct raft_snapshot *s = message->snapshot;
    uint64_t commit = commit_of(message);
    uint64_t last = s->term == message->term || s->index < commit ? s->index : commit;
    struct slice table = table_of(message);
    size_t n = 0;
    while (n < terms_count(table) && terms_at(table, n).first_index <= last) {
        n++;
    }
    return slice_of(table.data, n * TERM_RECORD_BYTES);
}

/* Whether a log with this record cannot have an entry with `index` and `term`. */
static bool excludes(struct term_record record, uint64_t index, uint64_t term)
{
    return index >= record.first_index ? term < record.term : term > record.previous_term;
}

/* Compares one record of the leader with this member's log. Returns the index of an own entry that
 * the leader lacks, if that is shown and is below `lacking`, and otherwise `lacking`. */
static uint64_t compare(const struct member *m, const struct raft_status *log,
                        struct term_record theirs, uint64_t lacking)
{
    uint64_t commit = log->hard_state.commit;
    if (theirs.id == 0 || lacking <= commit) {
        return lacking;
    }
    uint64_t commit_term = raft_term_of(m->raft, commit);
    if (commit_term > RAFT_FOUNDING_TERM && excludes(theirs, commit, commit_term)) {
        return commit;
    }
    struct term_record own = own_record(m, log, theirs.term);
    bool is_rival = own.id != 0 && own.id != theirs.id;
    return is_rival && own.first_index < lacking ? own.first_index : lacking;
}

/* The index of an own entry that the sender lacks, and that raft would not replace by itself. It is
 * a committed one if any is shown, and UINT64_MAX if none is. */
static uint64_t find_lacking(const struct member *m, const struct raft_status *log,
                             const struct raft_message *message)
{
    uint64_t lacking = UINT64_MAX;
    struct slice table = table_of(message);
    for (size_t i = 0; i < terms_count(table); i++) {
        lacking = compare(m, log, terms_at(table, i), lacking);
    }
    if (message->type != RAFT_MSG_APP) {
        return lacking;
    }
    uint64_t term = message->log_term;
    for (size_t i = 0; i < message->n_entries; term = message->entries[i++].term) {
        if (message->entries[i].term != term) {
            lacking = compare(m, log, record_of_entry(&message->entries[i], term), lacking);
        }
    }
    /* Raft compares the append's position with the entries in its memory, but not with the one
     * before them. */
    term = message->index == log->first_index - 1 ? raft_term_of(m->raft, message->index) : 0;
    bool differs = table.len > 0 && term > RAFT_FOUNDING_TERM && term != message->log_term;
    return differs ? message->index : lacking;
}

/* Whether the sender is a second leader of this member's term, and has the weaker claim: this member
 * still hears the other one, or only the other one is known to have committed in the term. */
static bool is_weaker_rival(const struct member *m, const struct raft_status *log,
                            const struct raft_message *message)
{
    struct slice table = table_of(message);
    size_t n = terms_count(table);
    bool has_committed = n > 0 && terms_at(table, n - 1).first_index <= commit_of(message);
    bool hears_other = log->leader != RAFT_NONE && log->leader != message->from;
    return message->term == log->hard_state.term &&
           (hears_other ||
            (!has_committed && raft_term_of(m->raft, log->hard_state.commit) == message->term));
}

bool forks_admits(struct member *m, const struct raft_message *message)
{
    if (!is_from_leader(message)) {
        return true;
    }
    struct raft_status log;
    raft_status(m->raft, &log);
    history_settle(m);
    /* A deposed leader may lack committed entries. Raft ignores it by its term. A lost member may
     * have forgotten its term, and takes no entries until it knows a current one. */
    if (message->term < log.hard_state.term || raft_doubt_seeks_leader(m->raft) ||
        m->history.young) {
        return true;
    }
    uint64_t lacking = find_lacking(m, &log, message);
    if (lacking == UINT64_MAX) {
        return true;
    }
    if (raft_doubt(m->raft) == RAFT_DOUBT_FORKED || is_weaker_rival(m, &log, message) ||
        engine_member_removed(m->engine, message->from)) {
        return false;
    }
    bool is_committed = lacking <= log.hard_state.commit;
    log_warn(m->cfg.log,
             is_committed ? "the leader's history lacks an entry that is committed here"
                          : "dropping uncommitted entries from another leader of the same term",
             F_HEX("leader", message->from), F_UINT("leader-term", message->term),
             F_UINT("index", lacking));
    if (is_committed) {
        raft_doubt_fork(m->raft);
    } else {
        raft_drop_rival(m->raft, lacking, message->term);
    }
    return false;
}
