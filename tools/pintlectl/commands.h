/* commands.h - the table of all commands.
 *
 * What        Each command's name, usage, help, flags and function.
 * Callers     main.c, help.c, completion.c.   Thread  any.
 */
#ifndef TOOLS_PINTLECTL_COMMANDS_H
#define TOOLS_PINTLECTL_COMMANDS_H

#include <stdio.h>

#include "tools/pintlectl/ctl.h"

enum command_group {
    GROUP_KV,
    GROUP_CLUSTER,
    GROUP_CONCURRENCY,
    GROUP_AUTH,
    GROUP_INSPECT, /* etcdctl lacks these, so they take none of its abbreviations */
    GROUP_UTILITY,
    N_GROUPS
};

/* How many arguments a command takes. */
struct arity {
    size_t min, max;
    const char *refusal; /* in etcdctl's words, if it has any; may be NULL if `min` is 0 */
};

struct command {
    const char *path; /* "endpoint health" */
    const char *use;  /* what stands behind the path in the usage line */
    const char *text; /* one line of help */
    const struct flag *flags;
    int (*run)(struct ctl *ctl); /* the exit code; NULL: a group of commands */
    enum command_group group;    /* of those without parents */
    bool any_place;              /* its flags are its children's, too */
    struct arity arity;
};

extern const struct command commands[]; /* in order of registration, ended by one without a path */
/* Ends the program unless the command takes so many arguments. */
void command_check_arity(const struct command *c, size_t n_args);
const char *command_name(const struct command *c); /* the last word of its path */
/* `parent` NULL: it has no parent. */
bool command_is_child(const struct command *parent, const struct command *c);
/* The command that `word` or a beginning of it names among the children. NULL: none, or several. */
const struct command *command_child(const struct command *parent, const char *word);
/* The flags of a command with all it inherits. */
void command_flags(const struct command *c, struct arena *arena, struct flag_set *out);

/* help.c */
/* `c` NULL: the program's own. */
void help_page(const char *program, const struct command *c, FILE *out);
void help_usage(const char *program, const struct command *c, FILE *out);

/* completion.c: what may come for `partial` behind n words that name the command `at`, whose flags
 * are the run's; the exit code. */
int completion_answer(const struct ctl *ctl, const struct command *at, const char *const *words,
                      size_t n, const char *partial);

#define COMMAND(name) int name(struct ctl *ctl)
COMMAND(get_run);
COMMAND(put_run);
COMMAND(del_run);
COMMAND(txn_run);
COMMAND(compaction_run);
COMMAND(alarm_disarm_run);
COMMAND(alarm_list_run);
COMMAND(ctl_defrag_run);
COMMAND(endpoint_health_run);
COMMAND(endpoint_status_run);
COMMAND(endpoint_hashkv_run);
COMMAND(move_leader_run);
COMMAND(watch_run);
COMMAND(ctl_version_run);
COMMAND(lease_grant_run);
COMMAND(lease_revoke_run);
COMMAND(lease_timetolive_run);
COMMAND(lease_list_run);
COMMAND(lease_keepalive_run);
COMMAND(member_add_run);
COMMAND(member_remove_run);
COMMAND(member_update_run);
COMMAND(member_list_run);
COMMAND(member_promote_run);
COMMAND(snapshot_save_run);
COMMAND(snapshot_restore_run);
COMMAND(snapshot_status_run);
COMMAND(make_mirror_run);
COMMAND(dashboard_run);
COMMAND(ctl_status_run);
COMMAND(lock_run);
COMMAND(elect_run);
COMMAND(auth_enable_run);
COMMAND(auth_disable_run);
COMMAND(auth_status_run);
COMMAND(user_add_run);
COMMAND(user_delete_run);
COMMAND(user_get_run);
COMMAND(user_list_run);
COMMAND(user_passwd_run);
COMMAND(user_grant_role_run);
COMMAND(user_revoke_role_run);
COMMAND(role_add_run);
COMMAND(role_delete_run);
COMMAND(role_get_run);
COMMAND(role_list_run);
COMMAND(role_grant_permission_run);
COMMAND(role_revoke_permission_run);
COMMAND(downgrade_validate_run);
COMMAND(downgrade_enable_run);
COMMAND(downgrade_cancel_run);
COMMAND(check_perf_run);
COMMAND(check_datascale_run);
COMMAND(ctl_completion_run);
COMMAND(usage_run);
COMMAND(top_run);
COMMAND(clients_run);
COMMAND(changes_run);
COMMAND(report_run);
COMMAND(undo_run);
COMMAND(options_run);
COMMAND(help_run);

#endif
