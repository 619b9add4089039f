/* test_posts.c - a forwarded proposal is posted once, even if its answer is lost. */
#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/api/peer/world.h"

enum { SOCKETS_MAX = 512, PROPOSAL_BYTES = 900, POLL_MS = 100 };

/* Leaves streams unanswered, answers small posts, and hangs up on a proposal. */
struct leader {
    struct pollfd sockets[SOCKETS_MAX]; /* the first one listens */
    nfds_t n;
    unsigned n_answered, n_proposals;
};

static void serve(struct leader *l)
{
    static const char answer[] = "HTTP/1.1 204 No Content\r\n\r\n";
    (void)poll(l->sockets, l->n, POLL_MS);
    for (struct pollfd *s = l->sockets + 1; s < l->sockets + l->n; s++) {
        char request[4096] = "";
        ssize_t n = s->revents != 0 ? read(s->fd, request, sizeof(request) - 1) : 0;
        if (s->revents != 0 && (n <= 0 || n >= PROPOSAL_BYTES)) {
            l->n_proposals += n > 0;
            (void)close(s->fd);
            s->fd = -1;
        } else if (strstr(request, "POST") == request) {
            l->n_answered += write(s->fd, answer, strlen(answer)) > 0;
        }
    }
    if (l->sockets[0].revents != 0) {
        assert_true(l->n < SOCKETS_MAX);
        l->sockets[l->n++] = (struct pollfd){accept(l->sockets[0].fd, NULL, NULL), POLLIN, 0};
    }
}

static void a_proposal_is_not_posted_again(void **state)
{
    (void)state;
    struct world *w = world_prepare(2);
    struct leader l = {.sockets = {{socket(AF_INET, SOCK_STREAM, 0), POLLIN, 0}}, .n = 1};
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)strtoul(w->nodes[1].port, NULL, 10)),
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    (void)setsockopt(l.sockets[0].fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    assert_int_equal(bind(l.sockets[0].fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(listen(l.sockets[0].fd, SOCKETS_MAX), 0);
    node_up(w, 0);
    send_one(&w->nodes[0], message(w, 0, 1, RAFT_MSG_HEARTBEAT_RESP, 1, 0));
    while (l.n_answered == 0) {
        serve(&l);
    }
    wait_news(&w->nodes[0], 1, LINK_NEWS_ACTIVE, 1); /* its connection is kept now */

    send_one(&w->nodes[0], message(w, 0, 1, RAFT_MSG_PROP, 1, PROPOSAL_BYTES));
    while (l.n_proposals == 0 || news_count(&w->nodes[0], 1, LINK_NEWS_UNREACHABLE) == 0) {
        serve(&l);
    }
    world_close(w);
    for (nfds_t i = 0; i < l.n; i++) {
        (void)close(l.sockets[i].fd);
    }
    assert_int_equal(l.n_proposals, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_proposal_is_not_posted_again)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
