/* dump_log.c - `dump log`: a log of ours or of etcd as lines, or ours as etcd's WAL files. */
#include <inttypes.h>

#include "api/proto/raft.pb-c.h"
#include "base/quote.h"
#include "engine/describe.h"
#include "raft/member/history.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/etcd_wal.h"
#include "recovery/migrate/fields.h"
#include "recovery/migrate/layout.h"
#include "tools/cli/text.h"
#include "tools/pintle/dirs.h"
#include "tools/pintleutl/utl.h"
#include "wal/read.h"

/* The segment that a running member is writing can look corrupt for a moment, so a conversion is
 * tried this often. */
#define READ_ATTEMPTS 5u

struct dump {
    uint64_t start_index;
    struct wal_hard_state state;
    struct etcd_wal_writer writer;
    bool has_entries;
};

/* Appends a description of an entry to `text`, followed by a NUL. */
static void describe(uint32_t type, struct slice data, struct bytes *text)
{
    struct first_fields f;
    if (type != RAFTPB__ENTRY_TYPE__EntryNormal) {
        ProtobufCMessage *change = protobuf_c_message_unpack(
            type == RAFTPB__ENTRY_TYPE__EntryConfChange ? &raftpb__conf_change__descriptor
                                                        : &raftpb__conf_change_v2__descriptor,
            NULL, data.len, data.data);
        if (change != NULL) {
            describe_message(change, text);
            protobuf_c_message_free_unpacked(change, NULL);
        }
    } else if (request_field_of(data).number != REQUEST_V2) {
        describe_entry(data, text);
    } else if (first_fields_read(data, &f) &&
               (f.bytes[3].len > 0 || first_fields_read(f.bytes[REQUEST_V2], &f))) {
        bytes_add_str(text, "v2 method:");
        quote_go(text, f.bytes[2]);
        bytes_add_str(text, " path:");
        quote_go(text, f.bytes[3]);
    }
    for (size_t i = 0; i < text->len; i++) { /* user names may hold control characters */
        text->data[i] = text->data[i] != 0 && text->data[i] < ' ' ? '?' : text->data[i];
    }
    bytes_add(text, "", 1);
}

void utl_print_entry(const struct wal_entry *entry)
{
    struct bytes text = {0};
    struct slice data = buf_slice(entry->data);
    describe(entry->type, data, &text);
    (void)printf("%s index=%" PRIu64 " term=%" PRIu64 " size=%zu %s\n",
                 entry->type == 0 ? "entry" : "change", entry->index, entry->term, data.len,
                 (const char *)text.data);
    bytes_deinit(&text);
}

static enum err print_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    if (entry->index >= ((struct dump *)arg)->start_index) {
        utl_print_entry(entry);
    }
    return OK;
}

static enum err note_state(void *arg, const struct wal_hard_state *state)
{
    ((struct dump *)arg)->state = *state;
    return OK;
}

static enum err print_etcd_log(struct dump *d, const char *dir, struct wal_identity *id,
                               struct err_ctx *ec)
{
    struct etcd_wal log;
    enum err found = etcd_wal_read(vfs_real(), dir, d->start_index, &log, ec);
    enum err e = OK;
    /* Even if the log is damaged, print the entries that precede the damage. */
    for (size_t i = 0; e == OK && i < log.n_entries; i++) {
        const struct etcd_wal_entry *at = &log.entries[i];
        struct slice data = {0};
        e = etcd_wal_data(&log, at, &data, ec);
        struct wal_entry entry = {log.first_index + i, at->term, at->type, buf_copy(data)};
        e = e == OK ? print_entry(d, &entry, 0) : e;
        buf_unref(&entry.data);
    }
    *id = log.id;
    d->state = log.state;
    etcd_wal_close(&log);
    return e == OK ? found : e;
}

static enum err print_log(struct dump *d, const char *dir, struct err_ctx *ec)
{
    struct wal_visitor visitor = {.entry = print_entry, .hard_state = note_state, .arg = d};
    struct wal_identity id;
    uint64_t last = 0;
    const struct member_dirs dirs = {files_join(dir, "../snap"), files_join(dir, ".")};
    struct contents c = contents_read(&dirs);
    enum err e = c.etcd_log && (c.etcd_store || !c.own_store || !c.own_log)
                     ? print_etcd_log(d, dir, &id, ec)
                     : wal_read(vfs_real(), dir, false, &visitor, &id, &last, ec);
    if (e == OK) {
        (void)printf("state cluster=%" PRIx64 " member=%" PRIx64 " term=%" PRIu64 " vote=%" PRIx64
                     " commit=%" PRIu64 "\n",
                     id.cluster_id, id.member_id, d->state.term, d->state.vote, d->state.commit);
    }
    bool written = fflush(stdout) == 0 && ferror(stdout) == 0;
    return e == OK && !written ? files_fail("write", "standard output", ec) : e;
}

static enum err write_entry(void *arg, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    struct dump *d = arg;
    /* If the log does not begin at index 1, etcd's reader needs a snapshot record that marks where
     * it begins. */
    if (!d->has_entries && entry->index > 1) {
        struct etcd_wal_snapshot start = {entry->index - 1, entry->term};
        etcd_wal_add_snapshot(&d->writer, start, (struct slice){0});
    }
    d->has_entries = true;
    /* Pintle puts a random number into a leader's first entry. In etcd's log that entry is
     * empty, and etcd's readers rely on that, so the number is dropped. */
    struct wal_entry plain = *entry;
    plain.data = history_term_id(buf_slice(entry->data)) != 0 ? NULL : entry->data;
    etcd_wal_add_entry(&d->writer, &plain);
    return OK;
}

static enum err write_log(struct dump *d, const char *dir, const char *target, struct err_ctx *ec)
{
    struct wal_visitor visitor = {.entry = write_entry, .hard_state = note_state, .arg = d};
    struct wal_identity id;
    uint64_t last = 0;
    bool any = false;
    enum err e = files_require_empty(target, ec);
    e = e == OK ? wal_identity_of(vfs_real(), dir, &id, &any, ec) : e;
    e = e == OK ? dirs_make(vfs_real(), target, NULL, ec) : e;
    e = e == OK ? etcd_wal_create(target, id, &d->writer, ec) : e;
    e = e == OK ? wal_read(vfs_real(), dir, false, &visitor, &id, &last, ec) : e;
    if (e == OK) {
        etcd_wal_add_state(&d->writer, &d->state);
    }
    return file_sink_close(&d->writer.sink, e, ec);
}

int dump_log_run(struct utl *u)
{
    struct file_path inside = files_join(u->flags.args[0], LAYOUT_WAL);
    const char *dir = files_exist(inside.text) ? inside.text : u->flags.args[0];
    const char *target = flag_text(&u->flags, OPT_ETCD_WAL);
    struct dump d = {.start_index = (uint64_t)flag_number(&u->flags, OPT_START_INDEX)};
    struct err_ctx why = {{0}};
    enum err e = target[0] != '\0' ? write_log(&d, dir, target, &why) : print_log(&d, dir, &why);
    for (unsigned i = 1; e == ERR_CORRUPT && target[0] != '\0' && i < READ_ATTEMPTS; i++) {
        d = (struct dump){0};
        e = write_log(&d, dir, target, &why);
    }
    return e == OK ? 0 : utl_fail(EXIT_ERROR, "%s", why.text);
}
