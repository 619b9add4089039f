/* watch.c - Watch: many clients' watchers on few upstream watches.
 *
 *   stream ──< watcher >── group ── one upstream watch >── lane
 *
 * A group watches one range from one revision on. A watcher joins a group that has not yet passed what it wants, else it gets one of its own; a
 * group that has caught up with another of the same range gives its receivers to that one and ends. Where a group stands is told by the events
 * it has delivered, not by the header of an answer, which may be ahead of events that are still to come.
 * All receivers of a group have the same token, so the cluster, which ends a watch whose user may not read any more, decides for them all.
 * A receiver whose client is slow leaves its group for a while: see watch_deliver.c.
 *
 * When an upstream watch breaks, the group opens another from where it stood; receivers do not notice. If that has been compacted meanwhile, those
 * of them that have less far to go back than the group go on in another. Before a watch is created the client's right to the range is tried with a
 * read, since the token may have expired; and, when it would join one, whether its revision is compacted, which the cluster
 * then says in answer to a watch of its own. Requests of a stream are taken in order, so those behind these reads wait.
 *
 * A member ignores a progress request while any watch of the stream starts after the current revision. So that one client's watch does not silence
 * the others', an upstream watch starts at a revision that exists: one before the group's next. Receivers skip what they do not want.
 */
#include <stdlib.h>

#include "api/proxy/internal.h"
#include "api/proxy/watch_internal.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/wire.h"

#define RESUME_MS 100u /* before a broken upstream watch is opened again */

enum { CREATE = 1, CANCEL = 2, PROGRESS = 3 }; /* of WatchRequest */
enum { C_KEY = 1, C_END, C_REVISION, C_PROGRESS, C_FILTERS, C_BEFORE }; /* of WatchCreateRequest */
enum { R_KEY = 1, R_END = 2, R_LIMIT = 3, R_REVISION = 4, R_SERIALIZABLE = 7, R_COUNT_ONLY = 9 }; /* of RangeRequest */
enum { W_HEADER = 1, W_ID, W_CREATED, W_CANCELED, W_COMPACT, W_REASON }; /* of WatchResponse */
enum { FILTER_NOPUT = 0, FILTER_NODELETE = 1 };

static const char compacted[] = "etcdserver: mvcc: required revision has been compacted";
static const char too_many[] = "etcdserver: too many requests";

struct watch_groups *watch_groups_create(struct proxy *p)
{
    struct watch_groups *all = xcalloc(1, sizeof(*all));
    all->proxy = p;
    all->lanes = lanes_create(p->up, p->cfg.loop, progress_of_lane, all);
    return all;
}

static void keep(struct bytes *b, struct slice s)
{
    if (s.len > 0) {
        bytes_add(b, s.data, s.len);
    }
}

/* --- answers ---------------------------------------------------------------------------------------------------- */

struct verdict {
    struct slice header; /* encoded */
    int64_t id;
    bool created, canceled;
    const char *reason;
};

static void post_verdict(struct stream *s, const struct verdict *v)
{
    struct bytes b = {0};
    wire_add_message(&b, W_HEADER, v->header);
    wire_add_int(&b, W_ID, v->id);
    wire_add_bool(&b, W_CREATED, v->created);
    wire_add_bool(&b, W_CANCELED, v->canceled);
    wire_add_bytes(&b, W_REASON, slice_str(v->reason));
    watch_post(s, &b);
    bytes_deinit(&b);
}

/* --- groups -------------------------------------------------------------------------------------------------------- */

static struct slice key_of(const struct group *g)
{
    return slice_of(g->range.data, g->n_key);
}

static struct slice end_of(const struct group *g)
{
    return slice_of(g->range.data + g->n_key, g->range.len - g->n_key);
}

static struct slice token_of(const struct stream *s)
{
    return head_for(s->call, "").token;
}

static uint64_t hash_of(struct slice key, struct slice end, struct slice token)
{
    return hash64(key.data, key.len) * 31u + hash64(end.data, end.len) + (token.len > 0 ? hash64(token.data, token.len) : 0);
}

static struct group *first_with(const struct watch_groups *all, uint64_t hash)
{
    return dict_get(&all->by_hash, slice_of(&hash, sizeof(hash)));
}

/* Returns the group that was first. */
static struct group *make_first(struct group *g)
{
    return dict_put(&g->all->by_hash, slice_of(&g->hash, sizeof(g->hash)), g);
}

static void unlist_group(struct group *g)
{
    struct group *first = dict_remove(&g->all->by_hash, slice_of(&g->hash, sizeof(g->hash)));
    struct group **p = &first;
    while (*p != g) {
        p = &(*p)->next;
    }
    *p = g->next;
    if (first != NULL) {
        (void)make_first(first);
    }
}

static bool is_for(const struct group *g, struct slice key, struct slice end, struct slice token)
{
    return slice_eq(key_of(g), key) && slice_eq(end_of(g), end) && slice_eq(bytes_slice(&g->token), token);
}

static void join(struct watcher *w, struct group *g)
{
    w->group = g;
    w->next_peer = g->receivers;
    w->prev_peer = &g->receivers;
    if (w->next_peer != NULL) {
        w->next_peer->prev_peer = &w->next_peer;
    }
    g->receivers = w;
    if (g->n++ > 0) {
        gauge_add(g->all->proxy->watchers_coalescing, 1);
    }
}

static void part(struct watcher *w)
{
    struct group *g = w->group;
    *w->prev_peer = w->next_peer;
    if (w->next_peer != NULL) {
        w->next_peer->prev_peer = w->prev_peer;
    }
    w->group = NULL;
    if (--g->n > 0) {
        gauge_add(g->all->proxy->watchers_coalescing, -1);
    }
}

static void free_group(struct group *g)
{
    ASSERT(g->n == 0);
    unlist_group(g);
    lane_watch_close(&g->up);
    loop_timer_clear(g->all->proxy->cfg.loop, &g->timer);
    bytes_deinit(&g->range);
    bytes_deinit(&g->token);
    free(g);
}

static void free_watcher(struct watcher *w)
{
    watch_pace_flush(&w->stream->pace);
    (void)dict_remove(&w->stream->by_id, slice_of(&w->want.id, sizeof(w->want.id)));
    *w->prev = w->next;
    if (w->next != NULL) {
        w->next->prev = w->prev;
    }
    free(w);
}

/* Nobody has it any more. */
static void remove_watcher(struct watcher *w)
{
    struct group *g = w->group;
    part(w);
    free_watcher(w);
    if (g->n == 0) {
        free_group(g);
    }
}

/* Its receivers are told that their watch is over, for this reason. The group is gone. */
static void cancel_all(struct group *g, const char *reason)
{
    while (g->receivers != NULL) {
        struct watcher *w = g->receivers;
        const struct verdict v = {.header = slice_of(w->header, w->n_header), .id = w->want.id, .created = !w->told, .canceled = true, .reason = reason};
        post_verdict(w->stream, &v);
        part(w);
        free_watcher(w);
    }
    free_group(g);
}

static void open_group(struct group *g, bool overlap)
{
    struct proxy *p = g->all->proxy;
    struct bytes create = {0};
    struct bytes request = {0};
    struct bytes key = {0};
    struct bytes end = {0};
    prefix_range(p->prefix, key_of(g), end_of(g), &key, &end);
    wire_add_bytes(&create, C_KEY, bytes_slice(&key));
    wire_add_bytes(&create, C_END, bytes_slice(&end));
    g->overlaps = overlap && g->owner == NULL && g->next_revision > 1;
    wire_add_int(&create, C_REVISION, g->next_revision - g->overlaps);
    wire_add_bool(&create, C_PROGRESS, true);
    /* A group with an owner asks for exactly what its receiver gets, so that a large answer can be relayed as it is. */
    const struct watch_want *own = g->owner != NULL ? &g->receivers->want : NULL;
    if (own != NULL && (own->no_put || own->no_delete)) {
        const uint8_t filters[] = {own->no_put ? FILTER_NOPUT : FILTER_NODELETE, FILTER_NODELETE};
        wire_add_message(&create, C_FILTERS, slice_of(filters, own->no_put && own->no_delete ? 2 : 1));
    }
    wire_add_bool(&create, C_BEFORE, own == NULL || own->before);
    wire_add_message(&request, CREATE, bytes_slice(&create));
    lane_watch_open(g->all->lanes, &g->up, bytes_slice(&g->token), bytes_slice(&request));
    bytes_deinit(&create);
    bytes_deinit(&request);
    bytes_deinit(&key);
    bytes_deinit(&end);
}

static void on_resume(struct loop *l, struct loop_timer *t)
{
    (void)l;
    open_group(CONTAINER_OF(t, struct group, timer), true);
}

/* Give all receivers to a group of the same range that will deliver all that they have not had; many of them only to one that has even more,
 * since it may be behind. This one is gone then. */
static void coalesce(struct group *g)
{
    if (g->alone) {
        return;
    }
    for (struct group *o = first_with(g->all, g->hash); o != NULL; o = o->next) {
        bool fits = o->answered && !o->alone && o->next_revision <= g->next_revision && (g->n < PROXY_COALESCE_RECEIVERS_MAX || o->n >= g->n);
        if (o != g && fits && is_for(o, key_of(g), end_of(g), bytes_slice(&g->token))) {
            while (g->receivers != NULL) {
                struct watcher *w = g->receivers;
                part(w);
                join(w, o);
            }
            free_group(g);
            return;
        }
    }
}

void watch_keep_header(struct watcher *w, struct slice header)
{
    if (header.len <= sizeof(w->header)) {
        w->n_header = header.len;
        memcpy(w->header, header.data, header.len);
    }
}

/* The first of those receivers that do not have to go back behind `revision`, which are in no group any more. */
static struct watcher *part_ahead(struct group *g, int64_t revision)
{
    struct watcher *ahead = NULL;
    for (struct watcher *w = g->receivers, *next; w != NULL; w = next) {
        next = w->next_peer;
        if (w->want.next_revision >= revision) {
            part(w);
            w->next_peer = ahead;
            ahead = w;
        }
    }
    return ahead;
}

static void add_watcher(struct watch_groups *all, struct watcher *w, struct slice key, struct slice end, int64_t known_revision, bool alone);

/* A broken watch cannot be opened again if its token has expired meanwhile. Clients give up a canceled watch, but resume a broken stream, with a new
 * token. */
static void break_streams_of_old_token(struct group *g, const struct watch_view *v)
{
    char *reason = xstrndup(v->reason.len > 0 ? (const char *)v->reason.data : "", v->reason.len);
    bool old = str_ends(reason, "etcdserver: invalid auth token") || str_ends(reason, "etcdserver: revision of auth store is old");
    for (struct watcher *w = g->receivers; w != NULL && old && v->created; w = w->next_peer) {
        if (w->told) {
            grpc_finish(w->stream->call, GRPC_UNAVAILABLE, "the watch needs a new token to resume");
        }
    }
    free(reason);
}

/* The cluster has ended the watch. The group is gone. */
static void take_end(struct group *g, const struct watch_view *v)
{
    struct watch_groups *all = g->all;
    struct bytes range = {0};
    size_t n_key = g->n_key;
    keep(&range, bytes_slice(&g->range));
    break_streams_of_old_token(g, v);
    struct watcher *ahead = g->next_revision < v->compact_revision ? part_ahead(g, v->compact_revision) : NULL;
    watch_broadcast(g, v);
    while (g->receivers != NULL) {
        struct watcher *w = g->receivers;
        part(w);
        free_watcher(w);
    }
    free_group(g);
    for (struct watcher *next; ahead != NULL; ahead = next) {
        next = ahead->next_peer;
        add_watcher(all, ahead, slice_of(range.data, n_key), slice_of(range.data + n_key, range.len - n_key), v->compact_revision, false);
    }
    bytes_deinit(&range);
}

/* After an answer of `bytes`: end a group that is empty, or whose receivers can be served by another. */
static void settle(struct group *g, int64_t header_revision, size_t bytes)
{
    if (g->owner != NULL && watch_has_caught_up(g, header_revision, bytes)) {
        struct watcher *w = g->receivers;
        w->want.next_revision = w->want.next_revision > g->next_revision ? w->want.next_revision : g->next_revision;
        part(w);
        add_watcher(g->all, w, key_of(g), end_of(g), g->next_revision - 1, false);
    }
    if (g->n == 0) {
        free_group(g);
    } else {
        coalesce(g);
    }
}

/* The group may be gone then. */
static void take(struct group *g, const struct watch_view *v)
{
    if (g->overlaps && v->compact_revision == g->next_revision) { /* only the revision that nobody needs is gone */
        lane_watch_close(&g->up);
        open_group(g, false);
        return;
    }
    if (v->canceled || v->compact_revision > 0) {
        take_end(g, v);
        return;
    }
    watch_broadcast(g, v);
    if (v->created && (g->answered || g->owner != NULL)) {
        return;
    }
    if (v->n_events > 0) {
        int64_t last = v->events[v->n_events - 1].revision;
        g->next_revision = last >= g->next_revision ? last + 1 : g->next_revision;
    } else if (g->next_revision == 0 || (watch_view_is_progress(v) && v->header_revision >= g->next_revision)) {
        g->next_revision = v->header_revision + 1;
    }
    g->answered = true;
    settle(g, v->header_revision, v->bytes);
}

static void on_passed(struct lane_watch *u, const struct watch_scan *scan)
{
    struct group *g = CONTAINER_OF(u, struct group, up);
    if (scan->is_malformed || scan->last_revision <= 0 || scan->last_revision == INT64_MAX) {
        cancel_all(g, "the cluster's answer makes no sense");
    } else if (g->owner != NULL && g->owner->reader.out == NULL) {
        cancel_all(g, "the events of one revision are too large for the memory of a proxy with a namespace");
    } else {
        watch_passed(g, scan);
        settle(g, scan->header_revision, (size_t)scan->len);
    }
}

static void on_answer(struct lane_watch *u, struct slice message)
{
    struct group *g = CONTAINER_OF(u, struct group, up);
    struct proxy *p = g->all->proxy;
    struct bytes kept = {0};
    struct watch_view v = {0};
    enum err e = OK;
    if (p->prefix.len > 0) {
        e = prefix_rewrite(PREFIX_WATCH_REPLY, p->prefix, message, &kept);
        message = bytes_slice(&kept);
    }
    if (e == OK) {
        e = watch_view_read(message, &v);
    }
    if (e == OK) {
        take(g, &v);
    } else {
        cancel_all(g, "the cluster's answer makes no sense");
    }
    watch_view_deinit(&v);
    bytes_deinit(&kept);
}

/* clientv3 goes on after these. */
static bool is_passing(const struct client_status *s)
{
    return s->local || s->code == CLIENT_CODE_OK || s->code == CLIENT_CODE_UNAVAILABLE || s->code == CLIENT_CODE_INTERNAL;
}

static void on_stream_ended(struct lane_watch *u, const struct client_status *status)
{
    struct group *g = CONTAINER_OF(u, struct group, up);
    if (!is_passing(status)) {
        cancel_all(g, status->text);
        return;
    }
    struct loop *l = g->all->proxy->cfg.loop;
    loop_timer_set(l, &g->timer, loop_now_ms(l) + RESUME_MS);
}

/* --- creating --------------------------------------------------------------------------------------------------------- */

/* For one that has to go back to `revision`; 0: it does not. */
static bool has_room(const struct group *g, int64_t revision)
{
    return !g->alone && g->next_revision <= revision && (g->next_revision != 0 || revision == 0);
}

/* true: the watcher belongs to it, and has been or will be told that it is created. */
static bool accept(struct group *g, struct watcher *w)
{
    if (!has_room(g, w->want.next_revision)) {
        return false;
    }
    join(w, g);
    if (g->answered && !w->told) {
        w->told = true;
        struct bytes header = {0};
        wire_add_int(&header, 3, w->want.next_revision);
        watch_keep_header(w, bytes_slice(&header));
        post_verdict(w->stream, &(struct verdict){.header = bytes_slice(&header), .id = w->want.id, .created = true, .reason = ""});
        bytes_deinit(&header);
    }
    return true;
}

static struct group *create_group(struct watch_groups *all, struct slice key, struct slice end, struct slice token)
{
    struct group *g = xcalloc(1, sizeof(*g));
    g->all = all;
    keep(&g->range, key);
    keep(&g->range, end);
    g->n_key = key.len;
    keep(&g->token, token);
    g->timer.fire = on_resume;
    g->up.answer = on_answer;
    g->up.ended = on_stream_ended;
    g->up.progressed = progress_of_group;
    g->up.passed = on_passed;
    g->hash = hash_of(key, end, token);
    g->next = make_first(g);
    return g;
}

void watch_separate(struct watcher *w)
{
    struct group *g = create_group(w->group->all, key_of(w->group), end_of(w->group), token_of(w->stream));
    g->next_revision = w->want.next_revision;
    g->alone = true;
    g->owner = w->stream;
    g->up.reader = &w->stream->reader;
    g->up.relayed_id = w->want.id;
    part(w);
    join(w, g);
    open_group(g, false);
}

/* `known_revision` is one that the cluster has reached; 0: none is known. */
static void add_watcher(struct watch_groups *all, struct watcher *w, struct slice key, struct slice end, int64_t known_revision, bool alone)
{
    struct slice token = token_of(w->stream);
    uint64_t hash = hash_of(key, end, token);
    for (struct group *g = first_with(all, hash); g != NULL && !alone; g = g->next) {
        if (is_for(g, key, end, token) && accept(g, w)) {
            return;
        }
    }
    struct group *g = create_group(all, key, end, token);
    g->next_revision = known_revision > 0 && w->want.next_revision > known_revision ? known_revision + 1 : w->want.next_revision;
    g->alone = alone;
    join(w, g);
    open_group(g, true);
}

struct creation {
    struct slice key, end;
    struct watch_want want;
};

static void read_creation(struct slice message, struct creation *out)
{
    struct wire_field f;
    *out = (struct creation){0};
    while (wire_next(&message, &f) == OK) {
        if (f.number == C_KEY && f.type == WIRE_LEN) {
            out->key = f.bytes;
        } else if (f.number == C_END && f.type == WIRE_LEN) {
            out->end = f.bytes;
        } else if (f.number == C_REVISION) {
            out->want.next_revision = (int64_t)f.value;
        } else if (f.number == C_PROGRESS) {
            out->want.progress = f.value != 0;
        } else if (f.number == C_BEFORE) {
            out->want.before = f.value != 0;
        } else if (f.number == C_FILTERS) {
            /* One by one, or several in one field. */
            struct slice packed = f.bytes;
            uint64_t value = f.value;
            while (f.type == WIRE_VARINT || wire_take_varint(&packed, &value) == OK) {
                out->want.no_put = out->want.no_put || value == FILTER_NOPUT;
                out->want.no_delete = out->want.no_delete || value == FILTER_NODELETE;
                if (f.type == WIRE_VARINT) {
                    break;
                }
            }
        }
    }
}

static bool is_range(struct slice key, struct slice end)
{
    return end.len == 0 || slice_cmp(end, key) > 0 || (end.len == 1 && end.data[0] == 0);
}

static void create(struct stream *s, bool alone)
{
    struct creation c;
    read_creation(bytes_slice(&s->creating), &c);
    if (!is_range(c.key, c.end)) {
        post_verdict(s, &(struct verdict){.id = INVALID_WATCH_ID, .created = true, .canceled = true, .reason = ""});
        return;
    }
    struct watcher *w = xcalloc(1, sizeof(*w));
    w->stream = s;
    w->want = c.want;
    w->want.id = s->next_id++;
    w->next = s->watchers;
    w->prev = &s->watchers;
    if (w->next != NULL) {
        w->next->prev = &w->next;
    }
    s->watchers = w;
    (void)dict_put(&s->by_id, slice_of(&w->want.id, sizeof(w->want.id)), w);
    add_watcher(s->proxy->groups, w, c.key, c.end, s->known_revision, alone);
}

static void refuse(struct stream *s, const char *reason)
{
    post_verdict(s, &(struct verdict){.id = INVALID_WATCH_ID, .created = true, .canceled = true, .reason = reason});
}

/* Ask for as good as nothing of [key, end), and hear whether that may be asked for. */
static void try_read(struct stream *s, struct slice key, struct slice end, int64_t revision)
{
    struct proxy *p = s->proxy;
    struct bytes its_key = {0};
    struct bytes its_end = {0};
    struct bytes request = {0};
    prefix_range(p->prefix, key, end, &its_key, &its_end);
    wire_add_bytes(&request, R_KEY, bytes_slice(&its_key));
    wire_add_bytes(&request, R_END, bytes_slice(&its_end));
    wire_add_int(&request, R_LIMIT, 1);
    wire_add_int(&request, R_REVISION, revision);
    wire_add_bool(&request, R_SERIALIZABLE, true);
    wire_add_bool(&request, R_COUNT_ONLY, true);
    struct up_head head = head_for(s->call, "/etcdserverpb.KV/Range");
    head.repeatable = true;
    head.has_leader = false;
    up_open(p->up, &s->check, &head, bytes_slice(&request));
    bytes_deinit(&its_key);
    bytes_deinit(&its_end);
    bytes_deinit(&request);
}

static void check_right(struct stream *s, const struct creation *c)
{
    bool whole = c->key.len == 0;
    s->looks_back = false;
    try_read(s, whole ? slice_of("", 1) : c->key, whole ? slice_of("", 1) : c->end, 0);
}

/* Would it join a group although its revision may be compacted? A count at an old revision takes a step for each key, so one key is asked for. */
static bool check_revision(struct stream *s)
{
    struct creation c;
    read_creation(bytes_slice(&s->creating), &c);
    struct group *g = first_with(s->proxy->groups, hash_of(c.key, c.end, token_of(s)));
    while (g != NULL && !(is_for(g, c.key, c.end, token_of(s)) && has_room(g, c.want.next_revision))) {
        g = g->next;
    }
    if (g == NULL || c.want.next_revision == 0) {
        return false;
    }
    s->looks_back = true;
    try_read(s, c.key.len == 0 ? slice_of("", 1) : c.key, slice_of("", 0), c.want.next_revision);
    return true;
}

/* --- requests ----------------------------------------------------------------------------------------------------------- */

static void cancel(struct stream *s, int64_t id)
{
    struct watcher *w = dict_get(&s->by_id, slice_of(&id, sizeof(id)));
    if (w == NULL) {
        return;
    }
    post_verdict(s, &(struct verdict){.header = slice_of(w->header, w->n_header), .id = id, .canceled = true, .reason = ""});
    remove_watcher(w);
}

static void request(struct stream *s, struct slice message)
{
    struct wire_field f = {0};
    struct wire_field id = {0};
    if (wire_next(&message, &f) != OK || f.type != WIRE_LEN) {
        return;
    }
    switch (f.number) {
    case CREATE: {
        struct creation c;
        read_creation(f.bytes, &c);
        if (c.want.next_revision < 0) {
            refuse(s, compacted);
            return;
        }
        if (upstream_is_full(s->proxy->up)) {
            refuse(s, too_many);
            return;
        }
        bytes_reset(&s->creating);
        keep(&s->creating, f.bytes);
        check_right(s, &c);
        return;
    }
    case CANCEL:
        if (wire_next(&f.bytes, &id) != OK) {
            id.value = 0; /* left out, as zero is */
        }
        cancel(s, (int64_t)id.value);
        return;
    case PROGRESS:
        progress_request(s);
        return;
    default:
        log_msg(s->proxy->cfg.log, LOG_ERROR, "not supported request type by gRPC proxy");
        return;
    }
}

static void take_waiting(struct stream *s)
{
    while (s->n_waiting > 0 && !up_is_open(&s->check) && !grpc_call_ended(s->call)) {
        uint32_t len;
        memcpy(&len, s->waiting.data + s->waiting_at, sizeof(len));
        struct slice message = slice_of(s->waiting.data + s->waiting_at + sizeof(len), len);
        s->waiting_at += sizeof(len) + len;
        s->n_waiting--;
        request(s, message);
    }
    if (s->n_waiting == 0) {
        bytes_deinit(&s->waiting);
        s->waiting_at = 0;
    }
    watch_account(s);
}

static void on_checked(struct up_call *u)
{
    struct stream *s = CONTAINER_OF(u, struct stream, check);
    const struct client_status *status = up_status(u);
    if (status == NULL) {
        return;
    }
    bool looked_back = s->looks_back;
    bool right = looked_back || status->code == CLIENT_CODE_OK;
    bool late = looked_back && strcmp(status->text, compacted) == 0;
    struct slice reply;
    if (up_front(u, &reply)) {
        s->known_revision = answer_revision(reply);
    }
    if (!right) {
        refuse(s, status->text);
    }
    up_close(u);
    if (right && (looked_back || !check_revision(s))) {
        create(s, late);
    }
    take_waiting(s);
}

/* --- callbacks ----------------------------------------------------------------------------------------------------------- */

static void on_started(struct grpc_call *c)
{
    struct stream *s = xcalloc(1, sizeof(*s));
    s->proxy = proxy_of(c);
    s->call = c;
    s->check.news = on_checked;
    watch_deliver_init(s);
    *grpc_call_state(c) = s;
    led_join(&s->led, c);
}

static void on_message(struct grpc_call *c, struct slice message)
{
    struct stream *s = *grpc_call_state(c);
    if (!up_is_open(&s->check) && s->n_waiting == 0) {
        request(s, message);
        watch_account(s);
        return;
    }
    if (s->waiting_at > s->waiting.len / 2) {
        memmove(s->waiting.data, s->waiting.data + s->waiting_at, s->waiting.len - s->waiting_at);
        s->waiting.len -= s->waiting_at;
        s->waiting_at = 0;
    }
    if (s->n_waiting >= PROXY_WATCH_REQUESTS_MAX || s->waiting.len + message.len > PROXY_WATCH_QUEUE_BYTES) {
        grpc_finish(c, GRPC_RESOURCE_EXHAUSTED, "too many watch requests are waiting");
        return;
    }
    uint32_t len = (uint32_t)message.len;
    bytes_add(&s->waiting, &len, sizeof(len));
    keep(&s->waiting, message);
    s->n_waiting++;
    watch_account(s);
}

static void on_ended(struct grpc_call *c)
{
    struct stream *s = *grpc_call_state(c);
    *grpc_call_state(c) = NULL;
    led_leave(&s->led);
    progress_forget(s);
    while (s->watchers != NULL) {
        remove_watcher(s->watchers);
    }
    up_close(&s->check);
    lane_reader_close(&s->reader);
    dict_deinit(&s->by_id);
    bytes_deinit(&s->creating);
    bytes_deinit(&s->waiting);
    free(s);
}

const struct route watch_routes[] = {
    {.path = "/etcdserverpb.Watch/Watch", .kind = GRPC_BIDI, .message = on_message, .started = on_started,
     .ended = on_ended},
    {.path = NULL},
};
