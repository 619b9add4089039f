/* bucket.c - a model bucket, linked in place of api/s3.
 *
 * A request takes effect between two waits, so other jobs run before it and before its reply.
 * Requests of a restore, which is no job, neither wait nor fail.
 */
#include "api/age/age.h"
#include "api/s3/s3.h"
#include "tests/recovery/offsite/sim/sim.h"

#define RENAMINGS_MAX 100u /* each try after a cut upload adds a millisecond to the name */

struct s3 {
    bool is_canceled;
};

struct s3_upload {
    struct s3 *s3;
    char *name; /* owned */
    struct bytes content;
};

/* --- objects --- */

static enum object_kind kind_of(const char *name)
{
    if (strstr(name, "/members/") != NULL) {
        return POLICY;
    }
    return strstr(name, "/log/") != NULL ? PIECE : SNAPSHOT;
}

static struct object *find(const char *name)
{
    for (size_t i = 0; i < sim.bucket.n; i++) {
        struct object *o = sim.bucket.objects[i];
        if (o->is_present && str_eq(o->name.text, name)) {
            return o;
        }
    }
    return NULL;
}

static void read_name(struct object *o)
{
    struct offsite_name folder = o->name;
    folder.text[strcspn(folder.text, "/") + 1] = '\0';
    ASSERT(o->kind == POLICY ? offsite_history_parse(folder.text, &o->named.history)
                             : offsite_name_parse(o->name.text, &o->named));
    for (size_t i = 0; o->kind == SNAPSHOT && i < sim.n_savings; i++) {
        if (o->named.time_ms - sim.savings[i].named_ms < RENAMINGS_MAX) {
            o->saved_ms = sim.savings[i].true_ms;
        }
    }
}

struct object *bucket_store(const struct sim_member *author, const char *name,
                            struct bytes *content)
{
    struct sim_bucket *b = &sim.bucket;
    struct object *o = xalloc(sizeof(*o));
    *o = (struct object){.content = *content,
                         .modified_s = ((int64_t)sim.now_ms + b->skew_ms) / 1000,
                         .is_present = true,
                         .is_whole = true,
                         .kind = kind_of(name),
                         .author = author,
                         .author_id = author->id,
                         .flags = author->flags,
                         .is_encrypted = age_is_encrypted(bytes_slice(content)),
                         .stored_ms = sim.now_ms};
    *content = (struct bytes){0};
    (void)snprintf(o->name.text, sizeof(o->name.text), "%s", name);
    read_name(o);
    struct object *replaced = find(name);
    if (replaced != NULL) {
        bucket_remove(replaced);
    }
    ASSERT(b->n < OBJECTS_MAX);
    size_t at = b->n++;
    for (; at > 0 && strcmp(b->objects[at - 1]->name.text, name) > 0; at--) {
        b->objects[at] = b->objects[at - 1];
    }
    b->objects[at] = o;
    world_note("%s stores %s", author->name, name);
    return o;
}

static void note_loss(struct object *o)
{
    if (is_sound(o)) {
        o->lost_ms = sim.now_ms;
    }
}

void bucket_remove(struct object *o)
{
    world_note("%s removes %s", sim.job != NULL ? sim.job->member->name : "someone", o->name.text);
    note_loss(o);
    o->is_present = false;
}

void bucket_cut(struct object *o)
{
    if (o->content.len > 0) {
        world_note("the bucket cuts %s", o->name.text);
        note_loss(o);
        o->is_whole = false;
        o->content.len = one_in(3) ? 0 : below(o->content.len);
    }
}

uint64_t bucket_bytes(void)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        bytes += sim.bucket.objects[i]->is_present ? sim.bucket.objects[i]->content.len : 0;
    }
    return bytes;
}

/* --- requests --- */

static bool strikes(enum trouble_kind kind, enum object_kind object)
{
    const struct trouble *t = &sim.bucket.troubles[kind];
    return sim.job != NULL && (t->kinds & object) != 0 &&
           (t->victim == NULL || t->victim == sim.job->member) &&
           rng_chance(&sim.rng, t->of_thousand);
}

static enum err travel(const struct s3 *s3, enum object_kind kind, struct err_ctx *ec)
{
    if (sim.job != NULL && !s3->is_canceled) {
        job_wait(1 + below(strikes(IS_SLOW, kind) ? 20 * SECOND : 30));
    }
    return s3->is_canceled ? err_set(ec, ERR_CANCELED, "canceled") : OK;
}

static enum err send_request(const struct s3 *s3, enum trouble_kind refusal, enum object_kind kind,
                             struct err_ctx *ec)
{
    sim.result.n_requests += sim.job != NULL;
    enum err e = travel(s3, kind, ec);
    if (e == OK && (strikes(REFUSES_ALL, ANY_KIND) || strikes(refusal, kind))) {
        return err_set(ec, refusal == LOCKS_OBJECTS || one_in(2) ? ERR_PERM : ERR_IO, "refused");
    }
    return e;
}

static enum err await_reply(const struct s3 *s3, enum object_kind kind, struct err_ctx *ec)
{
    enum err e = travel(s3, kind, ec);
    return e == OK && strikes(LOSES_REPLIES, kind) ? err_set(ec, ERR_TIMEOUT, "no reply") : e;
}

bool s3_is_transient(enum err e)
{
    return e == ERR_IO || e == ERR_TIMEOUT;
}

enum err s3_open(const char *url, struct s3 **out, struct err_ctx *ec)
{
    (void)url, (void)ec;
    *out = xcalloc(1, sizeof(**out));
    return OK;
}

void s3_close(struct s3 **s3)
{
    free(*s3);
    *s3 = NULL;
}

const char *s3_location(const struct s3 *s3)
{
    (void)s3;
    return SIM_URL;
}

void s3_cancel(struct s3 *s3)
{
    s3->is_canceled = true;
}

void s3_set_patience(struct s3 *s3, uint64_t ms)
{
    (void)s3, (void)ms;
}

struct s3_upload *s3_upload_begin(struct s3 *s3, const char *name, uint64_t bytes,
                                  const char *beside)
{
    (void)bytes, (void)beside;
    struct s3_upload *upload = xalloc(sizeof(*upload));
    *upload = (struct s3_upload){.s3 = s3, .name = xstrdup(name)};
    return upload;
}

struct byte_sink s3_upload_sink(struct s3_upload *upload)
{
    return byte_sink_to_bytes(&upload->content);
}

static enum err put(struct s3_upload *u, enum object_kind kind, struct err_ctx *ec)
{
    const struct sim_bucket *b = &sim.bucket;
    if (strikes(CLAIMS_EXISTENCE, kind) || (find(u->name) != NULL && !b->overwrites)) {
        return err_set(ec, ERR_EXISTS, "the name is taken");
    }
    if (b->quota_bytes > 0 && bucket_bytes() + u->content.len > b->quota_bytes) {
        return err_set(ec, ERR_NO_DISK, "the bucket is full");
    }
    if (!strikes(DROPS_UPLOADS, kind)) {
        struct object *o = bucket_store(sim.job->member, u->name, &u->content);
        judge_upload(sim.job->member, o);
        if (strikes(CUTS_UPLOADS, kind)) {
            bucket_cut(o);
            o->lost_ms = 0; /* no listing has shown it whole */
        }
    }
    return OK;
}

enum err s3_upload_commit(struct s3_upload **upload, struct err_ctx *ec)
{
    struct s3_upload *u = *upload;
    enum object_kind kind = kind_of(u->name);
    enum err e = send_request(u->s3, REFUSES_UPLOADS, kind, ec);
    e = e == OK ? put(u, kind, ec) : e;
    e = e == OK ? await_reply(u->s3, kind, ec) : e;
    s3_upload_abort(upload);
    return e;
}

void s3_upload_abort(struct s3_upload **upload)
{
    if (*upload != NULL) {
        bytes_deinit(&(*upload)->content);
        free((*upload)->name);
        free(*upload);
        *upload = NULL;
    }
}

enum err s3_drop_unfinished(struct s3 *s3, const char *prefix, uint64_t age_s, struct err_ctx *ec)
{
    (void)prefix, (void)age_s;
    return send_request(s3, REFUSES_LISTINGS, ANY_KIND, ec);
}

enum err s3_get(struct s3 *s3, const char *name, struct byte_sink sink, struct err_ctx *ec)
{
    enum err e = send_request(s3, NO_TROUBLE, kind_of(name), ec);
    const struct object *o = find(name);
    if (e == OK && o == NULL) {
        return err_set(ec, ERR_NOT_FOUND, "no such object");
    }
    return e == OK ? byte_sink_write(sink, bytes_slice(&o->content), ec) : e;
}

struct row {
    struct offsite_name name;
    uint64_t size;
    int64_t modified_s;
};

static size_t select_rows(const struct s3_listing *listing, struct row *rows)
{
    const char *prefix = listing->prefix != NULL ? listing->prefix : "";
    size_t length = strlen(prefix);
    size_t n = 0;
    for (size_t i = 0; i < sim.bucket.n; i++) {
        const struct object *o = sim.bucket.objects[i];
        if (!o->is_present || strncmp(o->name.text, prefix, length) != 0 ||
            (listing->after != NULL && strcmp(o->name.text, listing->after) <= 0)) {
            continue;
        }
        rows[n] = (struct row){o->name, o->content.len, o->modified_s};
        const char *slash = strchr(o->name.text + length, '/');
        if (listing->folds && slash != NULL) {
            rows[n] = (struct row){.name = o->name};
            rows[n].name.text[slash - o->name.text + 1] = '\0';
        }
        n += n == 0 || !str_eq(rows[n - 1].name.text, rows[n].name.text);
    }
    return n;
}

enum err s3_list(struct s3 *s3, const struct s3_listing *listing, struct err_ctx *ec)
{
    enum err e = send_request(s3, REFUSES_LISTINGS, ANY_KIND, ec);
    if (e != OK) {
        return e;
    }
    struct row *rows = xalloc((sim.bucket.n + 1) * sizeof(*rows));
    size_t n = select_rows(listing, rows);
    enum err reply = await_reply(s3, ANY_KIND, ec);
    size_t n_delivered = reply == OK ? n : below(n + 1); /* a later page has failed */
    for (size_t i = 0; e == OK && i < n_delivered; i++) {
        const struct row *row = &rows[sim.bucket.lists_backwards ? n - 1 - i : i];
        const struct s3_object listed = {row->name.text, row->size, row->modified_s};
        e = listing->each(listing->arg, &listed, ec);
    }
    free(rows);
    return e == OK ? reply : e;
}

enum err s3_delete(struct s3 *s3, const char *name, struct err_ctx *ec)
{
    enum err e = send_request(s3, LOCKS_OBJECTS, kind_of(name), ec);
    struct object *o = find(name);
    if (e == OK && o != NULL) {
        judge_removal(sim.job->member, o);
        bucket_remove(o);
        judge_reports();
    }
    return e == OK ? await_reply(s3, kind_of(name), ec) : e;
}
