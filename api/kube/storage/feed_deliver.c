/* feed_deliver.c - one change is examined once, and only as far as its readers need.
 *
 * The key comes for free. Rows and frames are first looked up in the journal, where another loop
 * or an earlier reader may have left them. Only what is missing makes it open a stored value.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "api/kube/storage/feed_internal.h"
#include "api/kube/storage/value.h"

struct made_frame {
    struct made_frame *next;
    uint32_t form;
    enum change_verdict verdict;
    struct buf *bytes; /* ref; NULL after `failure` */
    const struct kube_status *failure;
};

/* The rows of an event of the shared watch, from the choice of previous values until its delivery.
 * The journal could drop them in between. A delivery that was put off begins with the same events. */
struct chosen {
    struct buf *rows[CHANGE_STATES]; /* refs */
};

struct examination {
    struct feed *feed;
    const struct store_event *event;
    struct arena *scratch;
    enum journal_part part; /* for new frames */
    struct change_summary change;
    struct opened {
        bool is_done;
        struct stored object;
        const struct kube_status *failure;
    } states[CHANGE_STATES];
    struct made_frame *frames;
};

static struct change_summary summarize(const struct feed *feed, const struct store_event *event)
{
    struct slice key =
        slice_of(event->kv.key.data + feed->prefix.len, event->kv.key.len - feed->prefix.len);
    const uint8_t *slash = memchr(key.data, '/', key.len);
    return (struct change_summary){
        .revision = event->kv.mod_revision,
        .key = key,
        .name_at = slash != NULL ? (uint32_t)(slash + 1 - key.data) : 0,
        .exists = {[CHANGE_BEFORE] = event->deleted || event->kv.version > 1,
                   [CHANGE_AFTER] = !event->deleted}};
}

/* Both states carry the revision of the change. */
static const struct opened *open_state(struct examination *x, enum change_state state)
{
    struct opened *opened = &x->states[state];
    const struct feed *feed = x->feed;
    const struct store_kv *kv = state == CHANGE_BEFORE ? &x->event->previous : &x->event->kv;
    if (opened->is_done || !x->change.exists[state]) {
        /* There is nothing to read. */
    } else if (kv->mod_revision == 0) {
        opened->failure =
            feed_expired(x->scratch, feed, x->change.revision - 1, x->change.revision);
    } else if (stored_needs_task(feed->resource)) {
        opened->object.json = kv->value; /* the source has converted it */
    } else {
        opened->failure = stored_from_values(&feed->storage->config, NULL, x->scratch,
                                             feed->resource, kv, 1, &opened->object);
    }
    opened->is_done = true;
    opened->object.revision = x->change.revision;
    return opened;
}

/* Returns whether it had to make the row. After a failure there is none. */
static bool complete_row(struct examination *x, enum change_state state)
{
    struct buf **rows = x->change.rows;
    uint32_t known = packed_row_columns(rows[state]);
    if (!x->change.exists[state] || (x->feed->columns & ~known) == 0) {
        return false;
    }
    buf_unref(&rows[state]);
    const struct opened *opened = open_state(x, state);
    if (opened->failure != NULL) {
        return false;
    }
    struct object_row row = {
        .resource = x->feed->resource, .scratch = x->scratch, .json = opened->object.json};
    rows[state] = packed_row_create(&row, x->feed->columns | known);
    if (state == CHANGE_AFTER && slice_eq(buf_slice(rows[state]), buf_slice(rows[CHANGE_BEFORE]))) {
        buf_unref(&rows[state]);
        rows[state] = buf_ref(rows[CHANGE_BEFORE]);
    }
    return true;
}

static void begin(struct examination *x, struct feed *feed, const struct store_event *event,
                  enum journal_part part, const struct chosen *chosen)
{
    *x = (struct examination){.feed = feed,
                              .event = event,
                              .scratch = feed->storage->scratch,
                              .part = part,
                              .change = summarize(feed, event)};
    arena_reset(x->scratch);
    if (feed->columns == 0) {
        return;
    }
    for (size_t state = 0; chosen != NULL && state < CHANGE_STATES; state++) {
        x->change.rows[state] = chosen->rows[state] != NULL ? buf_ref(chosen->rows[state]) : NULL;
    }
    bool has_news = chosen == NULL && journal_find_rows(feed->journal, &x->change);
    has_news = complete_row(x, CHANGE_BEFORE) || has_news;
    has_news = complete_row(x, CHANGE_AFTER) || has_news;
    if (has_news) {
        journal_keep_rows(feed->journal, &x->change);
    }
}

static void end(struct examination *x)
{
    buf_unref(&x->change.rows[CHANGE_BEFORE]);
    buf_unref(&x->change.rows[CHANGE_AFTER]);
    for (struct made_frame *frame = x->frames; frame != NULL; frame = frame->next) {
        buf_unref(&frame->bytes);
    }
}

static void encode(struct examination *x, const struct feed_spec *spec, struct made_frame *frame)
{
    const struct opened *opened =
        open_state(x, frame->verdict == CHANGE_DELETES ? CHANGE_BEFORE : CHANGE_AFTER);
    frame->failure = opened->failure;
    if (frame->failure != NULL) {
        return;
    }
    frame->bytes = spec->form->encode(spec->arg, x->scratch, frame->verdict, &opened->object);
    if (frame->bytes == NULL) {
        frame->failure = kube_internal_error(
            x->scratch, "the object stored at revision %" PRId64 " is damaged", x->change.revision);
    } else if (!spec->form->ages && (frame->form & FEED_FORM_UNSHARED) == 0) {
        journal_keep_frame(x->feed->journal, &x->change, frame->form, frame->verdict, frame->bytes,
                           x->part);
    }
}

static const struct made_frame *frame_for(struct examination *x, const struct feed_spec *spec,
                                          enum change_verdict verdict)
{
    uint32_t form = spec->form->id;
    const struct made_frame *shared = (form & FEED_FORM_UNSHARED) == 0 ? x->frames : NULL;
    for (const struct made_frame *frame = shared; frame != NULL; frame = frame->next) {
        if (frame->form == form && frame->verdict == verdict) {
            return frame;
        }
    }
    struct made_frame *frame = xarena_alloc(x->scratch, sizeof(*frame));
    *frame = (struct made_frame){
        .next = x->frames,
        .form = form,
        .verdict = verdict,
        .bytes = journal_find_frame(x->feed->journal, &x->change, form, verdict)};
    x->frames = frame;
    if (frame->bytes == NULL) {
        encode(x, spec, frame);
    }
    return frame;
}

/* A full reader still gets the rest of its last revision. Otherwise it is parked before this one. */
static bool takes(struct feed_reader *reader, int64_t revision)
{
    if (reader->full && revision != reader->last_delivered) {
        reader->position = revision - 1;
        feed_park(reader);
        return false;
    }
    reader->last_delivered = revision;
    return true;
}

/* Returns the failure that ends the reader, or NULL. */
static const struct kube_status *hand_over(struct examination *x, struct feed_reader *reader,
                                           enum change_verdict verdict)
{
    const struct feed_spec *spec = &reader->spec;
    if (verdict == CHANGE_UNKNOWN) {
        const struct kube_status *failure = x->states[CHANGE_BEFORE].failure;
        return failure != NULL ? failure : x->states[CHANGE_AFTER].failure;
    }
    if (spec->form != NULL) {
        const struct made_frame *frame = frame_for(x, spec, verdict);
        reader->full = frame->bytes == NULL || !spec->frame(spec->arg, frame->bytes);
        return frame->failure;
    }
    const struct opened *after = open_state(x, CHANGE_AFTER);
    struct feed_event event = {.key = x->change.key,
                               .namespace = change_namespace(&x->change),
                               .name = change_name(&x->change),
                               .after = after->object,
                               .scratch = x->scratch};
    reader->full = after->failure != NULL || !spec->event(spec->arg, &event);
    return after->failure;
}

static void deliver(void *arg, struct audience_member *member, enum change_verdict verdict)
{
    struct examination *x = arg;
    struct feed_reader *reader = CONTAINER_OF(member, struct feed_reader, member);
    bool is_inside_revision = reader->last_delivered == x->change.revision;
    if (x->change.revision <= reader->position || !takes(reader, x->change.revision)) {
        return;
    }
    const struct kube_status *failure = hand_over(x, reader, verdict);
    if (failure == NULL) {
        return;
    }
    /* A client that resumed behind this revision would miss the rest of it. */
    if (is_inside_revision && outage_may_pass(failure)) {
        failure = outage_start_over(x->scratch, failure->message);
    }
    feed_fail(reader, failure, x->change.revision);
}

void feed_record(struct feed *feed, int64_t since, const struct store_event *events,
                 size_t n_events)
{
    arena_reset(feed->storage->scratch);
    struct change_summary *changes =
        xarena_alloc(feed->storage->scratch, n_events * sizeof(*changes));
    for (size_t i = 0; i < n_events; i++) {
        changes[i] = summarize(feed, &events[i]);
    }
    journal_record(feed->journal, since, changes[n_events - 1].revision, changes, n_events);
}

static void note_need(void *is_needed, struct audience_member *member, enum change_verdict verdict)
{
    const struct feed_reader *reader = CONTAINER_OF(member, struct feed_reader, member);
    *(bool *)is_needed |= verdict == CHANGE_DELETES && reader->spec.form != NULL;
}

void feed_forget_choice(struct feed *feed)
{
    struct chosen *all = (void *)feed->chosen.data;
    for (size_t i = 0; i < feed->chosen.len / sizeof(*all); i++) {
        buf_unref(&all[i].rows[CHANGE_BEFORE]);
        buf_unref(&all[i].rows[CHANGE_AFTER]);
    }
    bytes_deinit(&feed->chosen);
}

static bool needs_previous(struct feed *feed, const struct store_event *event)
{
    struct examination x;
    begin(&x, feed, event, JOURNAL_LIVE_FRAMES, NULL);
    const struct chosen chosen = {{x.change.rows[CHANGE_BEFORE], x.change.rows[CHANGE_AFTER]}};
    bool is_needed = feed->columns != 0 && chosen.rows[CHANGE_BEFORE] == NULL;
    if (!x.change.exists[CHANGE_BEFORE]) {
        is_needed = false;
    } else if (!is_needed &&
               (event->deleted || chosen.rows[CHANGE_BEFORE] != chosen.rows[CHANGE_AFTER])) {
        audience_visit(&feed->live, &x.change, x.scratch, note_need, &is_needed);
    }
    if (feed->columns != 0) {
        bytes_add(&feed->chosen, &chosen, sizeof(chosen));
    }
    return is_needed;
}

void feed_choose_previous(void *arg, const struct store_event *events, size_t n_events,
                          bool *wanted)
{
    struct feed *feed = arg;
    feed_forget_choice(feed);
    if (feed->columns != 0) {
        feed_record(feed, feed->position, events, n_events); /* that links each to the one before */
    }
    for (size_t i = 0; i < n_events; i++) {
        wanted[i] = needs_previous(feed, &events[i]);
    }
}

void feed_deliver_to_all(struct feed *feed, struct audience *audience,
                         const struct store_event *events, size_t index)
{
    struct examination x;
    bool is_live = audience == &feed->live;
    const struct chosen *chosen = (const void *)feed->chosen.data;
    begin(&x, feed, &events[index], is_live ? JOURNAL_LIVE_FRAMES : JOURNAL_LATE_FRAMES,
          is_live && index < feed->chosen.len / sizeof(*chosen) ? &chosen[index] : NULL);
    audience_visit(audience, &x.change, x.scratch, deliver, &x);
    end(&x);
}

void feed_deliver_to_one(struct feed_reader *reader, const struct store_event *event)
{
    struct examination x;
    begin(&x, reader->feed, event, JOURNAL_LATE_FRAMES, NULL);
    enum change_verdict verdict = interest_judge(&reader->member.interest, &x.change);
    if (verdict != CHANGE_NONE) {
        deliver(&x, &reader->member, verdict);
    }
    end(&x);
}

bool feed_replay(struct feed_reader *reader)
{
    struct bytes memory = {0};
    int64_t position = reader->position;
    bool goes_on = journal_replay(reader->feed->journal, &reader->member.interest,
                                  reader->spec.form->id, reader->feed->floor, &position, &memory);
    struct journal_hit *hits = (void *)memory.data;
    for (size_t i = 0; i < memory.len / sizeof(*hits); i++) {
        if (reader->state != PARKED && takes(reader, hits[i].revision)) {
            reader->full = !reader->spec.frame(reader->spec.arg, hits[i].frame);
        }
        buf_unref(&hits[i].frame);
    }
    bytes_deinit(&memory);
    if (reader->state != PARKED) {
        reader->position = MAX(reader->position, position);
    }
    return goes_on;
}
