/* ctl.h - what every command of pintlectl works with.
 *
 * What        One run of one command: its flags and words, the format of its output, its
 *             connection. Failures end the program with etcdctl's text and exit code.
 * Callers     main.c and the commands.
 * Thread      one.
 * Source      cli.md 2 to 4.
 */
#ifndef TOOLS_PINTLECTL_CTL_H
#define TOOLS_PINTLECTL_CTL_H

#include "base/assert.h"
#include "base/slice.h"
#include "tools/cli/flags.h"
#include "tools/pintlectl/conn.h"
#include "tools/pintlectl/flags.def"
#include "tools/pintlectl/local_member.h"

/* Exit codes. */
#define EXIT_ERROR 1
#define EXIT_BAD_CONNECTION 2
#define EXIT_BAD_INPUT 3
#define EXIT_BAD_FEATURE 4
#define EXIT_INTERRUPTED 5
#define EXIT_BAD_ARGS 128

enum format { FORMAT_SIMPLE, FORMAT_FIELDS, FORMAT_JSON, FORMAT_PROTOBUF, FORMAT_TABLE };

struct command;

struct ctl {
    const char *program; /* its name in usage and errors */
    const struct command *command;
    struct arena *arena; /* owned: lives as long as the run */
    struct flag_set flags;
    const char **args;
    size_t n_args;
    enum format format;
    bool hex;
    bool value_only;             /* simple: no keys */
    struct conn_options options; /* from ctl_configure on */
    struct conn *conn;           /* owned; from ctl_connect on */
    SSL_CTX *tls_context;        /* owned; of `options` */
    bool environment_applied;
    struct local_host host; /* from ctl_configure on, unless flags say how to log in */
    bool uses_host;         /* the endpoints are those of `host`, because none was given */
    bool has_host_login;    /* the credentials are those of `host` */
};

/* Print "Error: ..." and end. */
_Noreturn void ctl_fail(int code, const char *fmt, ...) PRINTF_LIKE(2, 3);
_Noreturn void ctl_fail_with(int code, const struct failure *f);

/* Environment, endpoints, TLS, user and format from the flags. Ends the program when they are
 * wrong. */
void ctl_configure(struct ctl *ctl);
/* The same, and the connection, unless there is one. */
void ctl_connect(struct ctl *ctl);
/* Options for one of the endpoints alone. */
struct conn_options ctl_options_for(const struct ctl *ctl, const char *const *endpoint);
/* Limits and the use of a proxy alone, for a connection to somebody else. */
struct conn_options ctl_base_options(struct ctl *ctl);
struct conn *ctl_open(const struct conn_options *o);
/* User and password from their flags, asking for a password that is missing. */
void ctl_split_user(struct ctl *ctl, const char *user, const char *password, const char *prompt,
                    struct conn_options *o);
/* The files are usable; what makes endpoints without a scheme use TLS. Returns the context that was made of the files, for the
 * caller to free, or NULL. */
SSL_CTX *ctl_check_tls(struct client_options *o, bool insecure_transport);
/* When a command that begins now has to be over. */
deadline_ns ctl_deadline(const struct ctl *ctl);

/* A unary call that ends the program when it fails. */
void *ctl_call(struct ctl *ctl, const char *path, const ProtobufCMessage *request, bool repeatable,
               const ProtobufCMessageDescriptor *answer, deadline_ns deadline, int code);

/* What protobuf-c's structs want of borrowed bytes and texts. */
static inline ProtobufCBinaryData binary(struct slice s)
{
    return (ProtobufCBinaryData){s.len, (uint8_t *)(uintptr_t)s.data};
}
static inline struct slice slice_of_binary(ProtobufCBinaryData b)
{
    return slice_of(b.data, b.len);
}
static inline char *text_field(const char *s)
{
    return (char *)(uintptr_t)s;
}

/* A lease's hexadecimal id. Any other text ends the program. */
int64_t ctl_lease_id(const char *text);
/* The member that an id or a name means (member_name.h). It connects if it has to ask for the names.
 * false: the word is neither, and `why` says that it is no number. */
MUST_CHECK bool ctl_member_id(struct ctl *ctl, const char *word, uint64_t *id, struct err_ctx *why);

/* Wait for standard input, and append what has come. false: it has ended. An error ends the
 * program, and so do more than CTL_STDIN_MAX bytes. */
#define CTL_STDIN_MAX (512u * 1024u * 1024u)
bool ctl_read_more(struct bytes *out);
/* Whether standard input has bytes, or has ended, within this time. -1 waits for ever. */
bool ctl_stdin_is_ready(int timeout_ms);
/* Ask for a password on the terminal, or take the next line of standard input without its line end
 * and byte-order mark. `prompt` may be NULL. The arena's. */
const char *ctl_ask_password(struct ctl *ctl, const char *prompt);

/* Text of an errno as Go has it. */
const char *ctl_errno(struct arena *a, int errnum);

/* The keys of a range: `end` is empty for one key. */
struct key_range {
    struct slice key, end;
};
/* A whole key space for an empty prefix. */
struct key_range ctl_prefix_range(struct arena *a, struct slice prefix);
struct key_range ctl_from_range(struct slice key);

#endif
