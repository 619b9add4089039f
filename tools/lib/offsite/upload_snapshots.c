/* upload_snapshots.c - the thread that surveys the bucket, uploads snapshots and removes old objects.
 *
 * A survey lists the history's snapshots and latest pieces, and then takes a read barrier. Whatever a member of this
 * cluster had uploaded is applied here by then. So an object that is ahead of the store, or that
 * ends with another entry than the store's, shows that the store has left that course.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/background.h"
#include "base/hash.h"
#include "base/mem.h"
#include "engine/history_name.h"
#include "tools/lib/offsite/uploader_internal.h"

#define SURVEY_MS 600000u       /* notices objects that someone else has removed */
#define RETRY_MS_MAX 30000u     /* the wait doubles, since a refused snapshot may be large */
#define MARKS_COMPARED 4u       /* of the newest pieces, which the spool may not have yet */
#define MARKS_WAIT_MS 3000u     /* then the comparison goes on without them */
#define UNFINISHED_AGE_S 86400u /* an upload of this age belongs to a process that was killed */

struct snapshots {
    struct uploader *u;
    struct uploader_known known;
    uint64_t surveyed_ms;
    int64_t bucket_due_s;
    uint64_t other_keys;
    uint64_t waiting_since_ms; /* for someone to do what duty_snapshot says; 0: nothing is to do */
};

/* --- the survey --- */

/* A cluster with etcd members has no name for its history. */
static uint64_t own_history(const struct uploader *u)
{
    uint64_t name = engine_history_name(member_engine(u->member)).name;
    return name != 0 ? name : member_cluster_id(u->member);
}

static void on_answered(struct member_op *op)
{
    struct uploader *u = CONTAINER_OF(op, struct uploader, barrier);
    uploader_announce(u, &u->answered);
}

static enum err take_barrier(struct uploader *u, struct err_ctx *ec)
{
    u->barrier = (struct member_op){.kind = MEMBER_READ_INDEX, .done = on_answered};
    enum err e = member_submit(u->member, &u->barrier);
    while (e == OK && !atomic_exchange(&u->answered, false)) {
        e = u->stopping ? ERR_STOPPED : OK;
        uploader_wait(u, UPLOADER_POLL_MS, &u->answered);
    }
    e = e == OK ? u->barrier.err : e;
    return e == OK
               ? OK
               : err_set(ec, e, "no quorum has confirmed that this member's data is current: %s",
                         err_text(e));
}

static bool has_left(const struct uploader *u, struct offsite_set set)
{
    const struct engine *engine = member_engine(u->member);
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        bool is_compared = o->kind == OFFSITE_PIECE && set.n - i <= MARKS_COMPARED;
        uint64_t mark = is_compared ? spool_mark(u->spool, o->index) : 0;
        if (o->index > engine_applied_index(engine) || o->revision > engine_revision(engine) ||
            (mark != 0 && mark != o->mark)) {
            return true;
        }
    }
    return false;
}

/* An applied entry has no mark until the archive's next tick. Without the wait, a reset store whose
 * new writes have passed the bucket's end would look like its continuation. */
static void await_marks(struct uploader *u, struct offsite_set set)
{
    uint64_t end = set.objects[set.n - 1].index;
    uint64_t until_ms = clock_now_ms(clock_real()) + MARKS_WAIT_MS;
    struct backup_stamp stamp;
    uint64_t added_ms = 0;
    while (end < engine_applied_index(member_engine(u->member)) && !u->stopping &&
           !spool_next(u->spool, end, &stamp, &added_ms) && clock_now_ms(clock_real()) < until_ms) {
        uploader_wait(u, UPLOADER_POLL_MS / 5, NULL);
    }
}

/* Refill `inventory`. ERR_FOREIGN: the store has left that branch. */
static enum err examine(struct uploader *u, struct offsite_history history,
                        struct inventory *inventory, struct err_ctx *ec)
{
    inventory_deinit(inventory);
    enum err e = inventory_list_newest(inventory, u->snapshots.s3, history, ec);
    e = e == OK ? take_barrier(u, ec) : e;
    if (e == OK && inventory_set(inventory).n > 0) {
        await_marks(u, inventory_set(inventory));
    }
    return e == OK && has_left(u, inventory_set(inventory)) ? ERR_FOREIGN : e;
}

/* The newest branch, which another member may just have begun, or else a new one. */
static enum err choose_branch(struct uploader *u, struct offsite_history *history,
                              struct inventory *inventory, struct err_ctx *ec)
{
    struct inventory_histories all;
    history->branch = 0;
    enum err e =
        inventory_histories(u->snapshots.s3, offsite_history_text(*history).text, &all, ec);
    for (size_t i = 0; e == OK && i < all.n; i++) {
        *history = all.found[i].branch > history->branch ? all.found[i] : *history;
    }
    e = e == OK ? examine(u, *history, inventory, ec) : e;
    if (e != ERR_FOREIGN) {
        return e;
    }
    log_warn(u->log,
             "the bucket holds writes that this store lacks, as after a reset to an older image; "
             "they are kept until you remove them",
             F_STR("history", offsite_history_text(*history).text));
    history->branch++;
    inventory_deinit(inventory);
    return OK;
}

static void adopt(struct snapshots *s, struct offsite_history history, struct offsite_set set)
{
    struct uploader *u = s->u;
    if (s->known.n_surveys == 0 || !offsite_history_eq(history, s->known.history)) {
        log_info(u->log, "backups go to a bucket", F_STR("url", s3_location(u->snapshots.s3)),
                 F_STR("history", offsite_history_text(history).text),
                 F_BOOL("encrypted", u->keys != 0));
    }
    s->known = (struct uploader_known){.n_surveys = s->known.n_surveys + 1, .history = history};
    s->surveyed_ms = clock_now_ms(clock_real());
    s->other_keys = chain_other_keys(set, u->keys);
    s->bucket_due_s = 0;
    int64_t own_due_s = spool_snapshot(u->spool).due_s; /* a later one may be of a wrong clock */
    for (size_t i = 0; i < set.n; i++) {
        int64_t due_s = set.objects[i].due_s;
        s->bucket_due_s = due_s > s->bucket_due_s && due_s <= own_due_s ? due_s : s->bucket_due_s;
        chain_note(&s->known.progress, &set.objects[i]);
    }
    pthread_mutex_lock(&u->lock);
    u->known = s->known;
    pthread_mutex_unlock(&u->lock);
    spool_sent(u->spool, s->known.progress.tail);
}

static enum err survey(struct snapshots *s, struct inventory *inventory, struct err_ctx *ec)
{
    struct uploader *u = s->u;
    struct offsite_history history = {own_history(u), s->known.history.branch};
    bool has_branch = s->known.n_surveys > 0 && s->known.history.name == history.name;
    enum err e = has_branch ? examine(u, history, inventory, ec) : ERR_FOREIGN;
    e = e == ERR_FOREIGN ? choose_branch(u, &history, inventory, ec) : e;
    if (e == OK && history.name != own_history(u)) {
        return err_set(ec, ERR_BUSY, "the history has just got its name");
    }
    if (e == OK) {
        adopt(s, history, inventory_set(inventory));
    }
    return e;
}

/* --- uploading and removing --- */

struct summing {
    const struct uploader *u;
    struct offsite_object *object;
};

static enum err add_to_sum(void *arg, struct slice data, struct err_ctx *ec)
{
    (void)ec;
    struct summing *summing = arg;
    summing->object->sum = crc32c(summing->object->sum, data.data, data.len);
    summing->object->bytes += data.len;
    return summing->u->stopping ? ERR_STOPPED : OK;
}

static bool is_running(void *uploader)
{
    return !((const struct uploader *)uploader)->stopping;
}

/* A checksum in the name must not vouch for a file that was damaged since it was saved. */
static enum err check_and_sum(struct uploader *u, const struct spool_snapshot *offer, FILE *file,
                              struct offsite_object *object, struct err_ctx *ec)
{
    struct packed *packed = NULL;
    struct bolt_source source;
    enum err e =
        byte_sink_copy((struct byte_sink){add_to_sum, &(struct summing){u, object}}, file, ec);
    if (e == OK && (object->bytes != offer->bytes || fseeko(file, 0, SEEK_SET) != 0)) {
        e = err_set(ec, ERR_CORRUPT, "its size has changed");
    }
    if (e == OK) {
        e = packed_open(offer->path.text, (struct packed_pace){is_running, u}, &packed, &source,
                        ec);
    }
    packed_close(&packed);
    return err_wrap(ec, e, "%s", offer->path.text);
}

static enum err send_snapshot(struct snapshots *s, const struct spool_snapshot *offer,
                              struct inventory *inventory, struct err_ctx *ec)
{
    struct uploader *u = s->u;
    struct offsite_object object = {.history = s->known.history,
                                    .kind = OFFSITE_SNAPSHOT,
                                    .index = offer->index,
                                    .revision = offer->revision,
                                    .time_ms = offer->time_ms,
                                    .due_s = offer->due_s};
    FILE *file = fopen(offer->path.text, "re");
    enum err e = file != NULL ? check_and_sum(u, offer, file, &object, ec)
                              : files_fail("open", offer->path.text, ec);
    if (e != OK) {
        spool_ask(u->spool);
    }
    e = e == OK ? uploader_send(u, &u->snapshots, &object, file, ec) : e;
    if (file != NULL) {
        (void)fclose(file); /* only read */
    }
    if (e == OK) {
        inventory_add(inventory, &object);
        uploader_note(u, &s->known, (struct offsite_set){&object, 1});
        s->bucket_due_s = object.due_s;
        s->other_keys = chain_other_keys(inventory_set(inventory), u->keys);
        log_info(u->log, "uploaded a backup", F_STR("name", offsite_name_of(&object).text));
    }
    return e;
}

struct removal {
    struct s3 *s3;
    uint64_t index_max;
};

static enum err remove_piece(void *arg, const struct s3_object *listed, struct err_ctx *ec)
{
    const struct removal *removal = arg;
    struct offsite_object piece;
    bool goes = offsite_name_parse(listed->name, &piece) && piece.index <= removal->index_max;
    return goes ? s3_delete(removal->s3, listed->name, ec) : OK;
}

/* Snapshots go first, so an interruption leaves none without its pieces. */
static enum err expire(struct snapshots *s, struct offsite_set set, struct err_ctx *ec)
{
    struct s3 *s3 = s->u->snapshots.s3;
    bool *is_expired = xcalloc(set.n + 1, sizeof(*is_expired));
    struct removal removal = {s3, chain_expire(set, s->u->retention, is_expired)};
    enum err e = OK;
    for (size_t i = 0; e == OK && i < set.n; i++) {
        e = is_expired[i] ? s3_delete(s3, offsite_name_of(&set.objects[i]).text, ec) : OK;
    }
    free(is_expired);
    struct offsite_name pieces = offsite_folder(s->known.history, OFFSITE_PIECE);
    if (e == OK && removal.index_max > 0) {
        e = s3_list(
            s3, &(struct s3_listing){.prefix = pieces.text, .each = remove_piece, .arg = &removal},
            ec);
    }
    struct offsite_name folder = offsite_history_text(s->known.history);
    char *prefix = xasprintf("%s/", folder.text);
    if (e == OK && s3_drop_unfinished(s3, prefix, UNFINISHED_AGE_S, ec) != OK) {
        log_debug(s->u->log, "failed to drop unfinished uploads", F_STR("error", ec->text));
    }
    free(prefix);
    return err_wrap(ec, e, "remove old backups");
}

/* --- the thread --- */

static enum duty_snapshot decide(struct snapshots *s, const struct spool_snapshot *offer)
{
    struct backup_stamp next;
    uint64_t added_ms = 0;
    s->known = uploader_known(s->u);
    bool has_next = spool_next(s->u->spool, s->known.progress.tail, &next, &added_ms);
    enum duty_snapshot duty =
        duty_snapshot(&(struct duty_view){.progress = s->known.progress,
                                          .bucket_due_s = s->bucket_due_s,
                                          .index = offer->index,
                                          .due_s = offer->due_s,
                                          .other_keys = s->other_keys,
                                          .first = has_next ? next.first : 0});
    return duty == DUTY_SAVE && spool_is_asked(s->u->spool) ? DUTY_NONE : duty;
}

static bool has_waited(struct snapshots *s, const struct spool_snapshot *offer, uint64_t now_ms)
{
    if (decide(s, offer) == DUTY_NONE) {
        s->waiting_since_ms = 0;
        return false;
    }
    s->waiting_since_ms = s->waiting_since_ms != 0 ? s->waiting_since_ms : now_ms;
    return now_ms - s->waiting_since_ms >=
           duty_snapshot_patience_ms(uploader_role(s->u), offer->bytes);
}

static enum err work(struct snapshots *s, struct err_ctx *ec)
{
    struct inventory inventory = {0};
    int64_t due_before_s = s->bucket_due_s;
    enum err e = survey(s, &inventory, ec);
    if (s->bucket_due_s > due_before_s) {
        s->waiting_since_ms = 0; /* another member is uploading */
    }
    struct spool_snapshot offer = spool_snapshot(s->u->spool);
    bool acts = e == OK && has_waited(s, &offer, clock_now_ms(clock_real()));
    enum duty_snapshot duty = acts ? decide(s, &offer) : DUTY_NONE;
    if (duty == DUTY_SAVE) {
        spool_ask(s->u->spool);
    } else if (duty == DUTY_UPLOAD) {
        e = send_snapshot(s, &offer, &inventory, ec);
        e = e == OK ? expire(s, inventory_set(&inventory), ec) : e;
    }
    s->u->bucket_due_s = s->bucket_due_s;
    inventory_deinit(&inventory);
    return e;
}

void *upload_snapshots(void *uploader)
{
    struct snapshots s = {.u = uploader};
    background_thread();
    for (uint64_t wait_ms = UPLOADER_POLL_MS; !s.u->stopping; uploader_wait(s.u, wait_ms, NULL)) {
        uint64_t now_ms = clock_now_ms(clock_real());
        struct spool_snapshot offer = spool_snapshot(s.u->spool);
        bool is_stale = s.known.n_surveys == 0 || s.known.history.name != own_history(s.u) ||
                        now_ms - s.surveyed_ms >= SURVEY_MS;
        enum err e = OK;
        if (is_stale || has_waited(&s, &offer, now_ms)) {
            struct err_ctx ec = {{0}};
            e = work(&s, &ec);
            uploader_report(s.u, &s.u->snapshots, e, &ec);
        }
        uint64_t limit_ms = s.known.n_surveys == 0 ? UPLOADER_RETRY_MS : RETRY_MS_MAX;
        wait_ms = e == OK ? UPLOADER_POLL_MS : 2 * wait_ms < limit_ms ? 2 * wait_ms : limit_ms;
    }
    return NULL;
}
