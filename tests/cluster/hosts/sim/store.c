/* store.c - the store's process and its files: start and stop, snapshots, and restores. */
#include <openssl/sha.h>
#include <signal.h>

#include "api/client/client.h"
#include "api/proto/rpc.pb-c.h"
#include "api/store/local.h"
#include "base/files.h"
#include "base/url.h"
#include "cluster/system/store_files.h"
#include "engine/record.h"
#include "recovery/backup/archive.h"
#include "recovery/migrate/migrate.h"
#include "recovery/migrate/store_file.h"
#include "recovery/migrate/survivor.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/pintle-kube/options.h"
#include "tools/pintle/run.h"
#include "wal/wal.h"

#define LOOK_MS 500u
#define SEARCH_MS 3000u

struct image image_at(const struct sim_host *h, const char *path)
{
    struct image image = {0};
    struct slice content = disk_read(h, path);
    if (content.len >= sizeof(image)) {
        memcpy(&image, content.data, sizeof(image));
    }
    return image;
}

static enum err save_image(const char *path, struct image image, struct err_ctx *ec)
{
    return replace_file(path, slice_of(&image, sizeof(image)), 0600, ec);
}

static struct image found(const struct data *from, const char *url, uint64_t bump)
{
    const struct sim_member self = {rng_next(&sim.rng), "default", str_copy(sim.arena, url), false};
    return (struct image){raft_found(from, self, bump), self.id};
}

/* --- the process --- */

static const char *flag_of(char **words, const char *prefix)
{
    for (; *words != NULL; words++) {
        if (str_starts(*words, prefix)) {
            return *words + strlen(prefix);
        }
    }
    return "";
}

/* A new member has the list of the first one that answers, and gets all else from the leader. */
static struct image join(const char *members, const char *url)
{
    STRINGS_EACH (entry, str_split(sim.arena, members, ',')) {
        const struct sim_host *h = host_at(strchr(*entry, '=') + 1);
        if (h == NULL || h->member == NULL || !hosts_connect(h, sim.process->host)) {
            continue;
        }
        struct data *data = arena_dup(sim.arena, h->member->image.data, sizeof(*data));
        data->n_rows = 0;
        data->writes = 0;
        for (size_t i = 0; i < data->n_members; i++) {
            if (str_eq(data->members[i].url, url)) {
                return (struct image){data, data->members[i].id};
            }
        }
    }
    options_fail("cannot fetch cluster info from peer urls");
}

static struct image open_image(char **words, const char *url)
{
    struct image image = image_at(sim.process->host, DATA "/store" IMAGE_FILE);
    struct err_ctx ec = {{0}};
    if (image.data == NULL) {
        image = str_eq(flag_of(words, "--initial-cluster-state="), "existing")
                    ? join(flag_of(words, "--initial-cluster="), url)
                    : found(NULL, url, 0);
        options_require(save_image(DATA "/store" IMAGE_FILE, image, &ec), &ec);
    }
    return image;
}

struct event {
    struct task *waiter;
    bool has_come;
};

static void announce(void *arg)
{
    struct event *event = arg;
    event->has_come = true;
    task_wake(event->waiter);
}

SIMULATE(server_main, struct server_end, int argc, char **words, char **environment,
         const struct server_guest *guest)
{
    struct sim_host *h = sim.process->host;
    const char *url = flag_of(words, "--initial-advertise-peer-urls=");
    const struct member member = {h, sim.process, open_image(words, url),
                                  .address =
                                      str_of_slice(sim.arena, url_split(slice_str(url)).host.name)};
    sim_require(h->member == NULL, h, "a host runs one server");
    h->member = arena_dup(sim.arena, &member, sizeof(member));
    struct store_port port = {.loop = loop_create(0), .member = h->member};
    struct event signal = {.waiter = sim.task};
    struct event stopped = signal;
    sim.process->terminate = announce;
    sim.process->terminate_arg = &signal;
    bool has_started = false;
    uint64_t search_ms = 0;
    raft_settle();
    do {
        if (!raft_has_leader(h) && sim.now_ms >= search_ms) {
            struct arena *a = xarena_create(0);
            h->member->hints =
                str_split(sim.arena, str_join(a, guest->member_hints(guest->arg, a), " "), ' ');
            arena_destroy(&a);
            search_ms = sim.now_ms + SEARCH_MS;
        }
        if (!has_started && raft_has_leader(h)) {
            struct data *data = raft_edit(h);
            data->members[data_member(data, member.image.member) - data->members].name =
                str_copy(sim.arena, flag_of(words, "--name="));
            raft_commit(data);
            guest->start(guest->arg, &port);
            has_started = true;
        }
    } while (!task_await_for(sim.task, &signal.has_come, LOOK_MS) && !raft_shows_removal(h));
    const struct server_end end = {.signal = signal.has_come ? SIGTERM : 0};
    if (has_started) {
        guest->stop(guest->arg, announce, &stopped);
        sim_require(task_await_for(sim.task, &stopped.has_come, guest->stop_ms), h,
                    "a server stops in time");
        guest->destroy(guest->arg);
    }
    sim.process->terminate = NULL;
    h->member = NULL;
    raft_settle();
    return end;
}

SIMULATE(server_check_flags, int, int argc, char **words, char **environment)
{
    return 0;
}

SIMULATE(store_local_create, struct store *, struct store_port *port)
{
    return NULL;
}

SIMULATE(store_local_keep_space, void, struct store *store, struct task_pool *tasks,
         struct logger *log)
{
}

SIMULATE(store_local_refusal, const char *, struct store *store)
{
    return NULL;
}

/* --- the files of a stopped member --- */

static struct image image_in(const char *wal)
{
    char path[256];
    ASSERT(strlen(wal) + sizeof("/log") <= sizeof(path));
    memcpy(mempcpy(path, wal, strlen(wal)), "/log", sizeof("/log"));
    return image_at(sim.process->host, path);
}

SIMULATE(wal_exists, enum err, struct vfs *vfs, const char *dir, bool *out, struct err_ctx *ec)
{
    *out = image_in(dir).data != NULL;
    return OK;
}

SIMULATE(wal_identity_of, enum err, struct vfs *vfs, const char *dir, struct wal_identity *id,
         bool *has_entries, struct err_ctx *ec)
{
    id->member_id = image_in(dir).member;
    return OK;
}

SIMULATE(survivor_open, enum err, struct survivor *s, const char *dir, const char *wal,
         struct err_ctx *ec)
{
    const struct image image = image_at(sim.process->host, DATA "/store" IMAGE_FILE);
    if (image.data == NULL || image.data->n_rows == 0 ||
        data_member(image.data, image.member) == NULL) {
        return err_set(ec, ERR_INVALID, "it is empty, or was removed from the cluster");
    }
    return OK;
}

SIMULATE(survivor_found_cluster, enum err, struct survivor *s, const struct member_peer *as,
         uint64_t bump, uint64_t *id, struct err_ctx *ec)
{
    const struct image old = image_at(sim.process->host, DATA "/store" IMAGE_FILE);
    return save_image(DATA "/store" IMAGE_FILE,
                      found(old.data, data_member(old.data, old.member)->url, bump), ec);
}

SIMULATE(survivor_close, void, struct survivor *s)
{
}

/* --- snapshots: an image and its SHA-256 --- */

struct snapshot {
    struct image image;
    uint8_t sum[SHA256_DIGEST_LENGTH];
};

static struct snapshot snapshot_of(struct image image)
{
    struct snapshot snapshot = {.image = image};
    SHA256((const uint8_t *)&image, sizeof(image), snapshot.sum);
    return snapshot;
}

/* A simulated store is never near its quota. */
SIMULATE(store_sizes_at, struct store_sizes, const char *path)
{
    (void)path;
    return (struct store_sizes){0};
}

static int by_revision(const void *left, const void *right)
{
    const struct row *x = *(const struct row *const *)left;
    const struct row *y = *(const struct row *const *)right;
    return x->revision != y->revision ? (x->revision > y->revision) - (x->revision < y->revision)
                                      : strcmp(x->key, y->key);
}

/* The model keeps no deleted rows, so a last row stands for the revision of those. */
SIMULATE(store_file_walk, enum err, struct store_file *file, unsigned buckets,
         store_row_visitor *visit, void *arg, struct err_ctx *ec)
{
    const struct data *data = image_at(sim.process->host, file->path).data;
    if (data == NULL) {
        return err_set(ec, ERR_NOT_FOUND, "%s is no store", file->path);
    }
    const struct row **rows = xarena_calloc(sim.arena, data->n_rows + 1, sizeof(void *));
    for (size_t i = 0; i < data->n_rows; i++) {
        rows[i] = data->rows[i];
    }
    qsort(rows, data->n_rows, sizeof(void *), by_revision);
    rows[data->n_rows] = &(struct row){"compact_rev_key", "", .revision = data->key_revision};
    for (size_t i = 0; i <= data->n_rows; i++) {
        const struct kv_view kv = {slice_str(rows[i]->key), .mod_revision = rows[i]->revision,
                                   .value = slice_str(rows[i]->value)};
        uint8_t key[RECORD_KEY_BYTES_MAX];
        size_t len = record_key_encode(key, (struct rev){.main = rows[i]->revision}, false);
        struct buf *value = kv_encode_buf(&kv);
        ASSERT(visit(arg, BUCKET_KEY, slice_of(key, len), buf_slice(value), ec) == OK);
        buf_unref(&value);
    }
    return OK;
}

SIMULATE(survivor_read, enum err, struct survivor *s, const char *dir, const char *wal,
         struct err_ctx *ec)
{
    s->own.store.path = str_copy(sim.arena, DATA "/store" IMAGE_FILE);
    return OK;
}

SIMULATE(store_file_open, enum err, const char *path, struct store_file *file, struct err_ctx *ec)
{
    file->path = str_copy(sim.arena, path);
    return OK;
}

SIMULATE(store_file_close, void, struct store_file *file)
{
}

SIMULATE(migrate_found, enum err, struct store_file *file, const struct founding *founding,
         const struct member_dirs *to, struct err_ctx *ec)
{
    const struct snapshot whole = snapshot_of(image_at(sim.process->host, file->path));
    if (memcmp(&whole, disk_read(sim.process->host, file->path).data, sizeof(whole)) != 0) {
        return err_set(ec, ERR_CORRUPT, "the snapshot is damaged");
    }
    return save_image(files_join(to->wal.text, "log").text,
                      found(whole.image.data, founding->peers->peer_urls[0], founding->bump), ec);
}

SIMULATE(archive_write_frame, bool, FILE *file, struct slice content)
{
    return fwrite(content.data, 1, content.len, file) == content.len;
}

SIMULATE(client_connect_ready, enum err, const char *target, const struct client_options *options,
         uint32_t timeout_ms, struct client **out, struct err_ctx *ec)
{
    return sim.process->host->member != NULL ? OK : err_set(ec, ERR_IO, "connection refused");
}

SIMULATE(client_stream_open, enum err, struct client *c, const char *path,
         struct client_stream **out)
{
    return sim.process->host->member != NULL ? OK : ERR_IO;
}

SIMULATE(client_stream_send, enum err, struct client_stream *s, struct slice message)
{
    return OK;
}

SIMULATE(client_stream_half_close, enum err, struct client_stream *s)
{
    return OK;
}

SIMULATE(client_stream_recv, enum err, struct client_stream *s, uint32_t timeout_ms,
         struct bytes *message)
{
    if (message->len > 0) {
        return ERR_END;
    }
    struct snapshot snapshot = snapshot_of(sim.process->host->member->image);
    Etcdserverpb__SnapshotResponse piece = ETCDSERVERPB__SNAPSHOT_RESPONSE__INIT;
    piece.blob = (ProtobufCBinaryData){sizeof(snapshot), (uint8_t *)&snapshot};
    message->len =
        etcdserverpb__snapshot_response__pack(&piece, bytes_reserve(message, 2 * sizeof(snapshot)));
    return OK;
}

SIMULATE(client_stream_status, const struct client_status *, const struct client_stream *s)
{
    static const struct client_status good = {.code = CLIENT_CODE_OK};
    return &good;
}
