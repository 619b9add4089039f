/* lane.c - see lane.h.
 *
 *   watch:  waits ──► asked ──(created)──► open        any ──(closed, refused, canceled, the stream has ended)──► gone
 *
 * A watch that goes while it is asked for leaves its place empty: what is created in answer is cancelled at once. Answers for an id that nobody has
 * are those that were on their way when it was cancelled.
 */
#include "api/proxy/lane.h"

#include <stdlib.h>

#include "api/proxy/limits.h"
#include "api/proxy/watch_view.h"
#include "base/assert.h"
#include "base/dict.h"
#include "base/mem.h"
#include "base/wire.h"

#define BUCKETS 64u
#define ANSWER_COPIES 2u /* a whole answer counts twice, because it is indexed and then copied */

enum { CANCEL = 2, PROGRESS = 3, CANCEL_ID = 1 };              /* of WatchRequest and WatchCancelRequest */
enum { ANSWER_ID = 2, ANSWER_CREATED = 3, ANSWER_CANCELED = 4, ANSWER_EVENTS = 11 }; /* of WatchResponse */

struct lane {
    struct lanes *all;
    struct lane *next; /* with the same token */
    struct lane_reader *reader; /* NULL: it is shared */
    struct up_call up;
    struct bytes token;        /* owned */
    struct loop_timer timer;   /* it cannot send: it ends in a turn of its own */
    struct lane_watch *open[BUCKETS]; /* by id */
    struct lane_watch *asked;  /* NULL although `asking`: it has gone */
    struct lane_watch *waiting;
    struct lane_watch **waiting_last;
    size_t n;    /* of all its watches */
    bool asking; /* the next `created` is the answer */
    bool busy;   /* its news are being told */
    /* A large answer that goes by in parts. */
    enum { PASS_NONE, PASS_DROPPED, PASS_RELAYED } pass;
    int64_t pass_id;
    struct watch_scan scan;
    /* The last progress request. */
    uint64_t progress_ticket, progress_ms;
    bool progress_unanswered;
    bool progress_again; /* somebody has asked since it was sent */
};

struct lanes {
    struct upstream *up;
    struct loop *loop;
    struct dict by_token; /* the newest lane of each */
    uint64_t ticket;
    void (*progressed)(void *arg, struct slice header);
    void *arg;
};

struct lanes *lanes_create(struct upstream *up, struct loop *loop, void (*progressed)(void *arg, struct slice header), void *arg)
{
    struct lanes *all = xcalloc(1, sizeof(*all));
    all->up = up;
    all->loop = loop;
    all->progressed = progressed;
    all->arg = arg;
    return all;
}

uint64_t lanes_ticket(struct lanes *all)
{
    return ++all->ticket;
}

/* --- who is where -------------------------------------------------------------------------------------------------- */

static void list(struct lane_watch *w, struct lane_watch **head)
{
    w->next = *head;
    w->prev = head;
    if (w->next != NULL) {
        w->next->prev = &w->next;
    }
    *head = w;
}

static void list_waiting(struct lane *l, struct lane_watch *w)
{
    w->state = LANE_WAITS;
    w->next = NULL;
    w->prev = l->waiting_last;
    *l->waiting_last = w;
    l->waiting_last = &w->next;
}

/* Out of whatever list it is in. */
static void unlist(struct lane_watch *w)
{
    if (w->lane != NULL && w->state == LANE_WAITS && w->next == NULL) {
        w->lane->waiting_last = w->prev;
    }
    *w->prev = w->next;
    if (w->next != NULL) {
        w->next->prev = w->prev;
    }
    w->next = NULL;
    w->prev = NULL;
}

static struct lane_watch **bucket(struct lane *l, int64_t id)
{
    return &l->open[(uint64_t)id % BUCKETS];
}

static void leave(struct lane_watch *w)
{
    struct lane *l = w->lane;
    unlist(w);
    l->n--;
    w->lane = NULL;
    bytes_deinit(&w->request);
}

/* Returns the lane that was first. */
static struct lane *make_first(struct lane *l)
{
    return dict_put(&l->all->by_token, bytes_slice(&l->token), l);
}

static void unlist_lane(struct lane *l)
{
    struct lane *first = dict_remove(&l->all->by_token, bytes_slice(&l->token));
    struct lane **p = &first;
    while (*p != l) {
        p = &(*p)->next;
    }
    *p = l->next;
    if (first != NULL) {
        (void)make_first(first);
    }
}

/* The client must get the rest of a relayed answer, even if it has cancelled that watch. */
static bool is_unused(const struct lane *l)
{
    return l->n == 0 && !l->busy && l->pass != PASS_RELAYED;
}

static void free_lane(struct lane *l)
{
    ASSERT(l->n == 0 && !l->busy);
    struct lane_reader *reader = l->reader;
    if (reader == NULL) {
        unlist_lane(l);
    } else {
        reader->lane = NULL;
        reader->changed(reader);
    }
    loop_timer_clear(l->all->loop, &l->timer);
    up_close(&l->up);
    bytes_deinit(&l->token);
    free(l);
}

/* --- requests -------------------------------------------------------------------------------------------------------- */

static void send(struct lane *l, struct slice request)
{
    if (!up_send(&l->up, request)) {
        loop_timer_set(l->all->loop, &l->timer, loop_now_ms(l->all->loop));
    }
}

static void send_cancel(struct lane *l, int64_t id)
{
    struct bytes cancel = {0};
    struct bytes b = {0};
    wire_add_int(&cancel, CANCEL_ID, id);
    wire_add_message(&b, CANCEL, bytes_slice(&cancel));
    send(l, bytes_slice(&b));
    bytes_deinit(&cancel);
    bytes_deinit(&b);
}

static void send_progress(struct lane *l)
{
    struct bytes b = {0};
    wire_add_message_head(&b, PROGRESS, 0);
    l->progress_ticket = lanes_ticket(l->all);
    l->progress_ms = loop_now_ms(l->all->loop);
    l->progress_unanswered = true;
    l->progress_again = false;
    send(l, bytes_slice(&b));
    bytes_deinit(&b);
}

static void open_stream(struct lane *l, struct slice request)
{
    const struct up_head head = {.path = "/etcdserverpb.Watch/Watch", .token = bytes_slice(&l->token), .stays_open = true, .in_parts = true};
    up_open(l->all->up, &l->up, &head, request);
}

static void ask_next(struct lane *l)
{
    struct lane_watch *w = l->waiting;
    if (l->asking || w == NULL || (l->reader != NULL && !l->reader->is_ready(l->reader))) {
        return;
    }
    struct bytes request = w->request;
    w->request = (struct bytes){0};
    unlist(w);
    w->state = LANE_ASKED;
    list(w, &l->asked);
    l->asking = true;
    if (up_is_open(&l->up)) {
        send(l, bytes_slice(&request));
    } else {
        open_stream(l, bytes_slice(&request));
    }
    bytes_deinit(&request);
}

/* --- answers --------------------------------------------------------------------------------------------------------- */

struct answer {
    int64_t id;
    bool created, canceled;
};

static struct answer read_answer(struct slice message)
{
    struct answer a = {0};
    struct wire_field f;
    while (wire_next(&message, &f) == OK) {
        if (f.number == ANSWER_ID && f.type == WIRE_VARINT) {
            a.id = (int64_t)f.value;
        } else if (f.number == ANSWER_CREATED) {
            a.created = f.value != 0;
        } else if (f.number == ANSWER_CANCELED) {
            a.canceled = f.value != 0;
        }
    }
    return a;
}

static struct lane_watch *with_id(struct lane *l, int64_t id)
{
    struct lane_watch *w = *bucket(l, id);
    while (w != NULL && w->id != id) {
        w = w->next;
    }
    return w;
}

/* Whom it is for; NULL: nobody. */
static struct lane_watch *receiver(struct lane *l, const struct answer *a)
{
    if (!a->created || !l->asking) {
        return with_id(l, a->id);
    }
    struct lane_watch *w = l->asked;
    l->asking = false;
    if (w != NULL) {
        unlist(w);
        w->state = LANE_OPEN;
        w->id = a->id;
        w->opened = l->all->ticket;
        list(w, bucket(l, w->id));
    } else if (!a->canceled) {
        send_cancel(l, a->id);
    }
    return w;
}

/* etcd may send it behind the creation of a watch that it did not count, so it is only for those that are older than the request. */
static void take_progress(struct lane *l, struct slice message)
{
    struct watch_view v;
    l->progress_unanswered = false;
    if (watch_view_read(message, &v) == OK && watch_view_is_progress(&v)) {
        for (size_t i = 0; i < BUCKETS; i++) {
            for (struct lane_watch *w = l->open[i]; w != NULL; w = w->next) {
                if (w->opened < l->progress_ticket) {
                    w->progressed(w, v.header_revision, l->progress_ticket);
                }
            }
        }
        l->all->progressed(l->all->arg, v.header);
    }
    watch_view_deinit(&v);
    if (l->progress_again) {
        send_progress(l);
    }
}

static void take_answer(struct lane *l, struct slice message)
{
    const struct answer a = read_answer(message);
    if (a.id == -1 && !a.created && !a.canceled) {
        take_progress(l, message);
        return;
    }
    struct lane_watch *w = receiver(l, &a);
    if (w == NULL) {
        return;
    }
    if (a.canceled && !a.created) {
        send_cancel(l, a.id); /* a member keeps a compacted watch until its client cancels it */
    }
    if (a.canceled) {
        leave(w);
    }
    w->answer(w, message);
}

/* --- large answers --------------------------------------------------------------------------------------------------- */

/* Send the answer on under the client's watch id. All encoders write the events last, so the id is within `start`. */
static void relay(struct lane *l, const struct lane_watch *w, struct slice start)
{
    struct bytes head = {0};
    struct slice rest = start;
    struct wire_field f;
    size_t n = 0;
    while (wire_next(&rest, &f) == OK && f.number != ANSWER_EVENTS) {
        size_t end = start.len - rest.len;
        if (f.number != ANSWER_ID) {
            bytes_add(&head, start.data + n, end - n);
        }
        n = end;
    }
    wire_add_int(&head, ANSWER_ID, w->relayed_id);
    watch_scan_feed(&l->scan, slice_of(start.data, n));
    up_skip(&l->up, n);
    l->pass = PASS_RELAYED;
    outlet_relay(l->reader->out, &(struct relay){.head = bytes_slice(&head), .from = &l->up, .left = (size_t)l->scan.len - n, .scan = &l->scan,
                                                 .broken_code = GRPC_UNAVAILABLE});
    bytes_deinit(&head);
}

/* Decide whether a large answer is gathered, relayed or dropped. false: it waits. */
static bool take_large(struct lane *l, struct slice start, size_t len)
{
    start.len = PROXY_PEEK_BYTES;
    int64_t id = read_answer(start).id;
    const struct lane_watch *w = with_id(l, id);
    bool can_relay = l->reader != NULL && l->reader->out != NULL;
    enum up_gathering how = w == NULL || can_relay ? UP_DECLINES : up_gather(&l->up, ANSWER_COPIES * len, l->reader != NULL);
    if (how != UP_DECLINES) {
        return how == UP_GATHERS;
    }
    l->pass = PASS_DROPPED;
    l->pass_id = id;
    watch_scan_begin(&l->scan, len);
    if (w != NULL && can_relay) {
        relay(l, w, start);
    }
    return true;
}

/* true: all of the large answer has gone by. */
static bool pass_on(struct lane *l)
{
    struct slice part = up_part(&l->up);
    if (l->pass == PASS_RELAYED) {
        outlet_resume(l->reader->out);
    } else if (part.len > 0) {
        watch_scan_feed(&l->scan, part);
        up_skip(&l->up, part.len);
    }
    if (l->scan.at < l->scan.len) {
        return false;
    }
    l->pass = PASS_NONE;
    struct lane_watch *w = with_id(l, l->pass_id);
    if (w != NULL) {
        w->passed(w, &l->scan);
    }
    return true;
}

/* --- news ------------------------------------------------------------------------------------------------------------ */

/* false: nothing can be taken now. */
static bool take_next(struct lane *l)
{
    struct slice message;
    if (l->pass != PASS_NONE) {
        return pass_on(l);
    }
    /* A gathered answer does not wait for the reader, because it holds a part of the proxy's budget. */
    if (l->reader != NULL && !up_is_gathering(&l->up) && !l->reader->is_ready(l->reader)) {
        return false;
    }
    if (up_front(&l->up, &message)) {
        take_answer(l, message);
        up_drop(&l->up);
        return true;
    }
    size_t len = up_large(&l->up, &message);
    return len > 0 && take_large(l, message, len);
}

/* The stream is over: so are all that are on it. Who is told may open and close others. */
static void end(struct lane *l, const struct client_status *status)
{
    const struct client_status last = *status;
    struct lane_watch *over = NULL;
    if (l->pass == PASS_RELAYED) {
        grpc_abort(l->reader->out->call, GRPC_UNAVAILABLE); /* the client resumes before the answer that it got in part */
    }
    for (size_t i = 0; i <= BUCKETS; i++) {
        struct lane_watch **from = i < BUCKETS ? &l->open[i] : &l->asked;
        while (*from != NULL) {
            struct lane_watch *w = *from;
            leave(w);
            list(w, &over);
        }
    }
    while (l->waiting != NULL) {
        struct lane_watch *w = l->waiting;
        leave(w);
        list(w, &over);
    }
    free_lane(l);
    while (over != NULL) {
        struct lane_watch *w = over;
        unlist(w);
        w->ended(w, &last);
    }
}

static void on_news(struct up_call *u)
{
    struct lane *l = CONTAINER_OF(u, struct lane, up);
    l->busy = true;
    do {
        ask_next(l);
    } while (take_next(l));
    l->busy = false;
    if (l->reader != NULL) {
        l->reader->changed(l->reader);
    }
    const struct client_status *status = up_status(u);
    if (status != NULL && l->pass != PASS_RELAYED) {
        end(l, status);
    } else if (is_unused(l)) {
        free_lane(l);
    }
}

static void on_cannot_send(struct loop *loop, struct loop_timer *t)
{
    (void)loop;
    const struct client_status status = {.code = CLIENT_CODE_UNAVAILABLE, .local = true, .text = "a request could not be sent"};
    end(CONTAINER_OF(t, struct lane, timer), &status);
}

/* --- public ---------------------------------------------------------------------------------------------------------- */

static struct lane *find(struct lanes *all, struct slice token)
{
    struct lane *l = dict_get(&all->by_token, token);
    while (l != NULL && (l->n >= PROXY_LANE_WATCHES_MAX || up_status(&l->up) != NULL)) {
        l = l->next;
    }
    return l;
}

void lane_watch_open(struct lanes *all, struct lane_watch *w, struct slice token, struct slice request)
{
    ASSERT(w->lane == NULL);
    struct lane *l = w->reader != NULL ? w->reader->lane : find(all, token);
    if (l == NULL) {
        l = xcalloc(1, sizeof(*l));
        l->all = all;
        l->up.news = on_news;
        l->timer.fire = on_cannot_send;
        l->waiting_last = &l->waiting;
        if (token.len > 0) {
            bytes_add(&l->token, token.data, token.len);
        }
        l->reader = w->reader;
        if (l->reader != NULL) {
            l->reader->lane = l;
        } else {
            l->next = make_first(l);
        }
    }
    w->lane = l;
    l->n++;
    bytes_add(&w->request, request.data, request.len);
    list_waiting(l, w);
    ask_next(l);
}

void lane_watch_ask_progress(struct lane_watch *w, uint64_t ticket)
{
    struct lane *l = w->lane;
    if (l == NULL || w->state != LANE_OPEN) {
        return;
    }
    if (!l->progress_unanswered || loop_now_ms(l->all->loop) - l->progress_ms >= PROXY_PROGRESS_RETRY_MS) {
        send_progress(l);
    } else if (l->progress_ticket < ticket || l->progress_ticket <= w->opened) {
        l->progress_again = true;
    }
}

void lane_watch_close(struct lane_watch *w)
{
    struct lane *l = w->lane;
    if (l == NULL) {
        if (w->prev != NULL) { /* it was about to hear that its stream has ended */
            unlist(w);
        }
        return;
    }
    bool open = w->state == LANE_OPEN;
    leave(w);
    if (is_unused(l)) {
        free_lane(l);
    } else if (open) {
        send_cancel(l, w->id);
    }
}

void lane_reader_resume(struct lane_reader *r)
{
    if (r->lane != NULL) {
        on_news(&r->lane->up);
    }
}

size_t lane_reader_bytes(const struct lane_reader *r)
{
    return r->lane == NULL ? 0 : up_unread_bytes(&r->lane->up);
}

void lane_reader_close(struct lane_reader *r)
{
    if (r->lane != NULL) {
        free_lane(r->lane);
    }
}
