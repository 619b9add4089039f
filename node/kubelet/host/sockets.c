/* sockets.c - see sockets.h.
 *
 * A row is "0: 0100007F:0016 00000000:0000 0A ...": the local and the remote address, and the state.
 */
#include "node/kubelet/host/sockets.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>

#define ROW_BYTES 512u
#define WORD_DIGITS 8u

/* The digits are 32-bit words in the host's byte order. */
static bool parse_address(const char *digits, struct ip *out)
{
    uint32_t words[4] = {0};
    size_t len = strlen(digits);
    for (size_t i = 0; i < len / WORD_DIGITS; i++) {
        char word[WORD_DIGITS + 1] = {0};
        words[i] = (uint32_t)strtoul(memcpy(word, digits + i * WORD_DIGITS, WORD_DIGITS), NULL, 16);
    }
    char text[INET6_ADDRSTRLEN];
    return inet_ntop(len == WORD_DIGITS ? AF_INET : AF_INET6, words, text, sizeof(text)) != NULL &&
           ip_parse(slice_str(text), out);
}

bool host_read_sockets(struct arena *a, const char *path, const char *protocol,
                       const struct reserved_port **list)
{
    FILE *table = fopen(path, "re");
    if (table == NULL) {
        return errno == ENOENT; /* on a host without IPv6 */
    }
    bool is_tcp = str_eq(protocol, "TCP");
    char row[ROW_BYTES];
    while (fgets(row, sizeof(row), table) != NULL) {
        char digits[4 * WORD_DIGITS + 1];
        char port[5];
        char state[3];
        struct reserved_port bound = {.protocol = protocol};
        if (sscanf(row, "%*s %32[0-9A-F]:%4[0-9A-F] %*s %2[0-9A-F]", digits, port, state) != 3) {
            continue;
        }
        bool waits = strtol(state, NULL, 16) == (is_tcp ? TCP_LISTEN : TCP_CLOSE);
        if (is_tcp && !waits) {
            break; /* listeners come first, and a busy host has many connections */
        }
        if (waits && parse_address(digits, &bound.address)) {
            bound.port = (uint16_t)strtol(port, NULL, 16);
            reserved_add(a, list, bound);
        }
    }
    bool complete = ferror(table) == 0;
    (void)fclose(table); /* it was only read */
    return complete;
}
