/* invite.c - the commands `invite`, `credentials` and `revoke`. */
#include "cluster/keys/act/invite.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/kube/object/json.h"
#include "api/tls/pki.h"
#include "base/private_output.h"
#include "tools/cli/table.h"
#include "tools/pintle-kube/cluster/commands.h"

#define HOUR_S 3600

static struct access_session *open_session(struct program *p)
{
    struct access_session *s = xarena_alloc(p->arena, sizeof(*s));
    options_check(access_session_open(s, &p->host));
    return s;
}

static void close_session(struct access_session *s, FILE *out)
{
    VAL_EACH (note, s->notes) {
        (void)fprintf(out, "%s\n", note->string);
    }
    access_session_close(s);
}

/* --- invite --- */

static int64_t life_s(const struct program *p, int64_t usual_s)
{
    int64_t given_s = (int64_t)option_duration_ms(p->flags, OPT_TTL) / 1000;
    options_check(option_given(p->flags, OPT_TTL) && given_s == 0 ? "--ttl must be at least 1s"
                                                                  : NULL);
    return given_s != 0 ? given_s : usual_s;
}

/* Every user of a host can read a process's arguments, and sudo logs them. `echo` is built into the
 * shell, so it has none. The token follows the word --join, because scripts look for it there. */
static const char *join_command(struct arena *a, const char *token)
{
    bool uses_sudo = !str_in(str_or(getenv("SUDO_UID"), ""), STRINGS("", "0"));
    return str_printf(a, "echo --join %s | %spintle-kube up --stdin\n", token,
                      uses_sudo ? "sudo " : "");
}

static void run_invite(struct program *p)
{
    const struct flag_set *f = p->flags;
    const char *user = option_text(f, OPT_USER);
    bool as_server = option_on(f, OPT_SERVER);
    if (user != NULL ? as_server
                     : option_given(f, OPT_ROLE) || option_given(f, OPT_USER) ||
                           option_given(f, OPT_NAMESPACE)) {
        options_fail("give --server, or --user with a name and perhaps --role and --namespace");
    }
    if (option_given(f, OPT_NAMESPACE) && option_text(f, OPT_NAMESPACE) == NULL) {
        options_fail("--namespace must not be empty");
    }
    struct err_ctx ec = {{0}};
    options_require(private_output_ensure(&ec), &ec);
    struct access_session *s = open_session(p);
    const char *text = NULL;
    if (user != NULL) {
        const struct credential wanted = {.user = user,
                                          .role = flag_text(f, OPT_ROLE),
                                          .namespace = str_or(option_text(f, OPT_NAMESPACE), "")};
        options_check(invite_person(s, wanted, life_s(p, 365 * PKI_DAY_S), &text));
    } else {
        options_check(invite_host(s, as_server ? "server" : "worker",
                                  life_s(p, as_server ? HOUR_S : PKI_DAY_S), &text));
        text = join_command(p->arena, text);
    }
    close_session(s, stderr);
    printf("%s", text);
}

static const struct option_group invite_options = {.flags = invite_flags};
static const struct option_group *const invite_groups[] = {&invite_options, &datadir_options, NULL};

const struct kube_command invite_command = {
    .name = "invite",
    .summary = "Print the command that adds a worker or a server, or a person's kubeconfig.",
    .example =
        "  sudo pintle-kube invite --user kim --role edit --namespace shop > kim.kubeconfig\n",
    .options = invite_groups,
    .run = run_invite,
    .brief = true,
};

/* --- credentials --- */

static void print_table(struct arena *a, const struct val *rows)
{
    static const char *const keys[] = {"id",        "kind",    "user", "role",
                                       "namespace", "expires", "state"};
    const char **cells = xarena_calloc(a, val_count(rows, ""), sizeof(keys));
    size_t n = 0;
    VAL_EACH (row, rows) {
        for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
            const char *quoted = str_quote(a, str_or(val_get_str(row, keys[i]), "-"));
            cells[n++] = str_of_slice(a, slice_of(quoted + 1, strlen(quoted) - 2));
        }
    }
    table_print_plain(keys, ARRAY_LEN(keys), ARRAY_LEN(keys), cells, n / ARRAY_LEN(keys), stdout);
}

static void run_credentials(struct program *p)
{
    const char *form = flag_text(p->flags, OPT_OUTPUT);
    options_check(!str_in(form, STRINGS("table", "json")) ? "--output must be table or json"
                                                          : NULL);
    struct access_session *s = open_session(p);
    struct val *rows = NULL;
    options_check(access_describe(s, &rows));
    if (str_eq(form, "json")) {
        printf("%s\n", kube_json_text(p->arena, rows));
    } else {
        print_table(p->arena, rows);
    }
    close_session(s, stderr);
}

static const struct option_group list_options = {.flags = invite_list_flags};
static const struct option_group *const list_groups[] = {&list_options, &datadir_options, NULL};

const struct kube_command credentials_command = {
    .name = "credentials",
    .summary = "List the kubeconfigs and join tokens that have been given out.",
    .options = list_groups,
    .run = run_credentials,
    .brief = true,
};

/* --- revoke --- */

static void run_revoke(struct program *p)
{
    const char *id = options_argument(p->flags);
    const char *user = option_text(p->flags, OPT_USER);
    bool undoes = option_on(p->flags, OPT_UNDO);
    if ((id == NULL) == (user == NULL) || (undoes && user == NULL)) {
        options_fail("give an ID that `pintle-kube credentials` lists, or --user with a name");
    }
    struct access_session *s = open_session(p);
    const char *error = id != NULL ? revoke_id(s, id)
                        : undoes   ? revoke_user_undo(s, user)
                                   : revoke_user(s, user);
    close_session(s, stdout);
    options_check(error);
}

static const struct option_group revoke_options = {.flags = invite_revoke_flags};
static const struct option_group *const revoke_groups[] = {&revoke_options, &datadir_options, NULL};

const struct kube_command revoke_command = {
    .name = "revoke",
    .summary = "Revoke a kubeconfig or a join token.",
    .argument = "[ID]",
    .example = "  sudo pintle-kube revoke k3x9w2m7qa      one that `credentials` lists\n"
               "  sudo pintle-kube revoke --user kim      all of a person\n"
               "  sudo pintle-kube revoke admin           replace this server's admin.kubeconfig\n",
    .options = revoke_groups,
    .run = run_revoke,
    .brief = true,
};
