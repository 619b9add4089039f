/* udp.c - answer datagrams in batches: one system call reads many, and one sends their answers. */

#include "base/scratch.h"
#include "node/dns/internal.h"

#define BATCH 32u
#define BATCHES_PER_TURN 8u /* the loop has other work too */

/* The two ends of a datagram. An answer has to come from the address that was asked. */
struct envelope {
    union dns_socket_address client;
    _Alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    size_t control_bytes;
    struct iovec payload;
};

/* A question that needs a task. It lives in its call's arena. */
struct waiting {
    struct dns_listener *listener;
    struct envelope envelope;
    struct dns_call call;
    struct slice question;
};

static struct msghdr header_of(struct envelope *e, struct slice payload)
{
    e->payload = (struct iovec){(void *)payload.data, payload.len};
    return (struct msghdr){.msg_name = &e->client,
                           .msg_namelen = sizeof(e->client),
                           .msg_iov = &e->payload,
                           .msg_iovlen = 1,
                           .msg_control = e->control,
                           .msg_controllen = e->control_bytes};
}

/* The routing table chooses the interface of the answer. */
static void forget_interface(struct msghdr *header)
{
    struct cmsghdr *control = CMSG_FIRSTHDR(header);
    if (control != NULL && control->cmsg_level == IPPROTO_IPV6) {
        ((struct in6_pktinfo *)CMSG_DATA(control))->ipi6_ifindex = 0;
    } else if (control != NULL) {
        ((struct in_pktinfo *)CMSG_DATA(control))->ipi_ifindex = 0;
    }
}

static void answer_in_task(struct task *task, void *arg)
{
    struct waiting *w = arg;
    struct arena *a = w->call.arena;
    w->call.task = task;
    struct msghdr header = header_of(&w->envelope, dns_answer(&w->call, w->question));
    if (w->listener->udp >= 0) {
        (void)sendmsg(w->listener->udp, &header, 0); /* the client asks again */
    }
    w->listener->server->n_waiting--;
    dns_listener_unref(w->listener);
    dns_config_unref(&w->call.config);
    arena_destroy(&a);
}

static struct slice answer(struct dns_listener *listener, const struct envelope *envelope,
                           struct slice question)
{
    struct dns_server *server = listener->server;
    struct dns_call call = {.config = server->config,
                            .arena = server->scratch,
                            .listener = listener->name,
                            .client = dns_peer_of_address(&envelope->client),
                            .overloaded = server->n_waiting >= DNS_WAITING_MAX};
    struct slice reply = dns_answer(&call, question);
    if (call.needs_task) {
        call.arena = xarena_create(DNS_SCRATCH_BYTES);
        question.data = arena_dup(call.arena, question.data, question.len);
        const struct waiting w = {listener, *envelope, call, question};
        dns_config_ref(call.config);
        listener->n_refs++;
        server->n_waiting++;
        task_start(server->options.tasks, answer_in_task, arena_dup(call.arena, &w, sizeof(w)));
    }
    return reply;
}

/* Returns whether more datagrams may be waiting. */
static bool answer_batch(struct dns_listener *listener)
{
    SCRATCH uint8_t questions[BATCH][DNS_QUESTION_BYTES_MAX];
    struct envelope envelopes[BATCH];
    struct mmsghdr messages[BATCH];
    for (size_t i = 0; i < BATCH; i++) {
        envelopes[i] = (struct envelope){.control_bytes = sizeof(envelopes[i].control),
                                         .payload = {questions[i], sizeof(questions[i])}};
        messages[i].msg_hdr =
            header_of(&envelopes[i], slice_of(envelopes[i].payload.iov_base, sizeof(questions[i])));
    }
    int n = recvmmsg(listener->udp, messages, BATCH, 0, NULL);
    unsigned n_answers = 0;
    for (int i = 0; i < n; i++) {
        forget_interface(&messages[i].msg_hdr);
        envelopes[i].control_bytes = messages[i].msg_hdr.msg_controllen;
        struct slice reply =
            answer(listener, &envelopes[i], slice_of(questions[i], messages[i].msg_len));
        if (reply.len > 0) {
            messages[n_answers++].msg_hdr = header_of(&envelopes[i], reply);
        }
    }
    for (unsigned i = 0; i < n_answers;) {
        int n_sent = sendmmsg(listener->udp, messages + i, n_answers - i, 0);
        i += n_sent > 0 ? (unsigned)n_sent : 1; /* one that cannot be sent holds up no other */
    }
    arena_reset(listener->server->scratch);
    return n == BATCH;
}

void dns_udp_readable(uv_poll_t *poll, int status, int events)
{
    (void)status; /* a socket without a peer gets no errors */
    (void)events;
    for (size_t i = 0; i < BATCHES_PER_TURN; i++) {
        if (!answer_batch(poll->data)) {
            break;
        }
    }
}
