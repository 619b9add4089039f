/* terminal.c - what is read from the user: standard input whole, passwords without echo. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/pintlectl/ctl.h"

#define READ_AT_ONCE (64u * 1024u)
#define PASSWORD_BYTES_MAX 1024u
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

bool ctl_stdin_is_ready(int timeout_ms)
{
    return poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* Appends up to `most` bytes. Returns their number, which is 0 at the end and negative after an
 * error. The parent may have left the descriptor non-blocking. */
static ssize_t read_some(struct bytes *out, size_t most)
{
    for (;;) {
        ssize_t n = read(STDIN_FILENO, bytes_reserve(out, most), most);
        if (n >= 0 || (errno != EINTR && errno != EAGAIN)) {
            out->len += n > 0 ? (size_t)n : 0;
            return n;
        }
        (void)ctl_stdin_is_ready(-1);
    }
}

bool ctl_read_more(struct bytes *out)
{
    ssize_t n = read_some(out, READ_AT_ONCE);
    if (n < 0) {
        ctl_fail(EXIT_BAD_INPUT, "read standard input: %s", strerror(errno));
    }
    if (out->len > CTL_STDIN_MAX) {
        ctl_fail(EXIT_BAD_ARGS, "more than %u bytes of standard input", CTL_STDIN_MAX);
    }
    return n > 0;
}

/* Reads byte by byte, so that what follows the line is left to the next reader. Returns NULL, or
 * why the line is no password. */
static const char *read_line(struct bytes *line)
{
    ssize_t n = 0;
    while ((n = read_some(line, 1)) > 0 && line->data[line->len - 1] != '\n') {
        if (line->data[line->len - 1] == '\0') {
            return "it has a zero byte, as text in UTF-16 does; use UTF-8";
        }
        if (line->len > PASSWORD_BYTES_MAX) {
            return "it is too long";
        }
    }
    return n < 0 ? strerror(errno) : NULL;
}

const char *ctl_ask_password(struct ctl *ctl, const char *prompt)
{
    struct termios old;
    bool terminal = tcgetattr(STDIN_FILENO, &old) == 0;
    if (terminal) {
        struct termios quiet = old;
        quiet.c_lflag &= ~(tcflag_t)ECHO;
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &quiet);
    }
    (void)fputs(str_or(prompt, ""), stdout);
    (void)fflush(stdout);
    struct bytes line = {0};
    const char *error = read_line(&line);
    if (terminal) {
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &old);
    }
    (void)fputs(prompt != NULL ? "\n" : "", stdout);
    if (error != NULL) {
        ctl_fail(EXIT_BAD_INPUT, "cannot read the password: %s", error);
    }
    while (line.len > 0 && strchr("\r\n", line.data[line.len - 1]) != NULL) {
        line.len--;
    }
    const char *text = cli_dup(ctl->arena, line.data, line.len);
    bytes_deinit(&line);
    text += str_starts(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
    /* Nobody sees the blanks around a typed password, and etcdctl removes them too. */
    return terminal ? str_trim(ctl->arena, text) : text;
}
