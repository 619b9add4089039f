/* main.c - pintle-bench-dns: ask a name server at 127.0.0.1 for s0, s1, ... as fast as it answers.
 *
 * A fixed number of questions is open at a time. Only answers with the expected code count.
 * It prints how many there were.
 */
#include <arpa/inet.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "node/dns/message.h"

#define OPEN_MAX 128u
#define BATCH 32u
#define NAMES 1000u
#define LOST_AFTER_US 100000

struct load {
    int fd;
    int code;
    struct iovec questions[NAMES];
    size_t n_sent, n_open, n_good;
};

static void send_batch(struct load *load)
{
    struct mmsghdr messages[BATCH];
    for (size_t i = 0; i < BATCH; i++) {
        messages[i].msg_hdr =
            (struct msghdr){.msg_iov = &load->questions[load->n_sent++ % NAMES], .msg_iovlen = 1};
    }
    (void)sendmmsg(load->fd, messages, BATCH, 0); /* what is not sent counts as lost */
    load->n_open += BATCH;
}

static void receive_batch(struct load *load)
{
    uint8_t headers[OPEN_MAX][DNS_HEADER_BYTES];
    struct iovec parts[OPEN_MAX];
    struct mmsghdr messages[OPEN_MAX];
    for (size_t i = 0; i < OPEN_MAX; i++) {
        parts[i] = (struct iovec){headers[i], DNS_HEADER_BYTES};
        messages[i].msg_hdr = (struct msghdr){.msg_iov = &parts[i], .msg_iovlen = 1};
    }
    int n = recvmmsg(load->fd, messages, OPEN_MAX, MSG_WAITFORONE, NULL);
    for (int i = 0; i < n; i++) {
        bool has_records = dns_get16(headers[i] + 6) > 0;
        load->n_good +=
            (headers[i][3] & 15) == load->code && has_records == (load->code == DNS_NOERROR);
    }
    load->n_open = n > 0 && (size_t)n < load->n_open ? load->n_open - (size_t)n : 0;
}

int main(int argc, char **argv)
{
    int64_t duration_ms = 0;
    if (argc != 4 || dns_number_of(DNS_CODE_WORDS, argv[2]) < 0 ||
        !str_to_int(argv[3], &duration_ms) || duration_ms < 0) {
        (void)fputs("usage: pintle-bench-dns DOMAIN NOERROR|NXDOMAIN MILLISECONDS\n", stderr);
        return 2;
    }
    struct arena *a = xarena_create(0);
    struct load load = {.fd = socket(AF_INET, SOCK_DGRAM, 0),
                        .code = dns_number_of(DNS_CODE_WORDS, argv[2])};
    for (uint16_t i = 0; i < NAMES; i++) {
        struct dns_message question = {.id = i,
                                       .flags = DNS_RD,
                                       .name =
                                           dns_name_parse(a, str_printf(a, "s%u.%s", i, argv[1])),
                                       .type = DNS_A,
                                       .class = DNS_CLASS_IN};
        uint8_t *wire = xarena_alloc(a, DNS_UDP_BYTES);
        load.questions[i] = (struct iovec){wire, dns_message_write(&question, wire, DNS_UDP_BYTES)};
    }
    struct sockaddr_in server = {
        .sin_family = AF_INET, .sin_port = htons(53), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct timeval patience = {.tv_usec = LOST_AFTER_US};
    ASSERT(setsockopt(load.fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) == 0);
    ASSERT(connect(load.fd, (struct sockaddr *)&server, sizeof(server)) == 0);
    uint64_t end_ms = clock_now_ms(clock_real()) + (uint64_t)duration_ms;
    while (clock_now_ms(clock_real()) < end_ms) {
        while (load.n_open + BATCH <= OPEN_MAX) {
            send_batch(&load);
        }
        receive_batch(&load);
    }
    printf("%zu\n", load.n_good);
    (void)close(load.fd);
    arena_destroy(&a);
    return 0;
}
