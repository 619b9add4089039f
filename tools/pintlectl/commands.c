/* commands.c - the table, in etcdctl's order of registration, on which its suggestions depend. */
#include "tools/pintlectl/commands.h"

#include <stdio.h>
#include <string.h>

extern const struct flag restore_flags[], usage_query_flags[]; /* pintleutl's */

/* clang-format off */
#define NO_ARGS {0, 0, NULL}
#define OWN_ARGS {0, SIZE_MAX, NULL} /* the command counts them itself, and refuses a surplus */
/* clang-format on */

const struct command commands[] = {
    {"get", "[options] <key> [range_end]", "Reads a key or a range of keys", get_flags, get_run,
     GROUP_KV, false, {0, 2, NULL}},
    {"put", "[options] <key> <value> (without <value>, reads standard input)", "Writes a key",
     put_flags, put_run, GROUP_KV, false, {0, 2, NULL}},
    {"del", "[options] <key> [range_end]", "Deletes a key or a range of keys", del_flags, del_run,
     GROUP_KV, false,
     {1, 2, "del command needs one argument as key and an optional argument as range_end"}},
    {"txn", "[options]", "Runs a transaction read from standard input", txn_flags, txn_run,
     GROUP_KV, false, {0, 0, "txn command does not accept argument"}},
    {"compaction", "[options] <revision>",
     "Compacts the history, discarding revisions before the given one", compaction_flags,
     compaction_run, GROUP_KV, false, {1, 1, "compaction command needs 1 argument"}},
    {"alarm", "", "Lists and clears alarms", NULL, NULL, GROUP_CLUSTER, false, NO_ARGS},
    {"alarm disarm", "", "Clears all alarms", NULL, alarm_disarm_run, GROUP_CLUSTER, false,
     {0, 0, "alarm disarm command accepts no arguments"}},
    {"alarm list", "", "Lists the active alarms", NULL, alarm_list_run, GROUP_CLUSTER, false,
     {0, 0, "alarm list command accepts no arguments"}},
    {"defrag", "", "Defragments the endpoints' stores to free disk space", ctl_defrag_flags,
     ctl_defrag_run, GROUP_CLUSTER, false,
     {0, 0, "defrag takes no arguments; name members with --endpoints"}},
    {"endpoint", "", "Shows the health, status or hash of endpoints", endpoint_flags, NULL,
     GROUP_CLUSTER, true, NO_ARGS},
    {"endpoint health", "", "Checks that each endpoint is healthy", NULL, endpoint_health_run,
     GROUP_CLUSTER, false,
     {0, 0, "endpoint health takes no arguments; name members with --endpoints"}},
    {"endpoint status", "", "Shows each endpoint's version, size and Raft state", NULL,
     endpoint_status_run, GROUP_CLUSTER, false,
     {0, 0, "endpoint status takes no arguments; name members with --endpoints"}},
    {"endpoint hashkv", "", "Shows the hash of each endpoint's keys and history",
     endpoint_hashkv_flags, endpoint_hashkv_run, GROUP_CLUSTER, false,
     {0, 0, "endpoint hashkv takes no arguments; name members with --endpoints"}},
    {"move-leader", "<transferee-member-id or name>", "Makes the given member the leader", NULL,
     move_leader_run, GROUP_CLUSTER, false, {1, 1, "move-leader command needs 1 argument"}},
    {"watch", "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
     "Watches a key or a range and prints its events", watch_flags, watch_run, GROUP_KV, false,
     OWN_ARGS},
    {"version", "", "Shows the matching etcdctl version; --version shows Pintle's", NULL,
     ctl_version_run, GROUP_UTILITY, false, NO_ARGS},
    {"lease", "", "Grants, renews and revokes leases", NULL, NULL, GROUP_KV, false, NO_ARGS},
    {"lease grant", "<ttl>", "Creates a lease with a TTL in seconds", NULL, lease_grant_run,
     GROUP_KV, false, {1, 1, "lease grant command needs TTL argument"}},
    {"lease revoke", "<leaseID>", "Revokes a lease and deletes its keys", NULL, lease_revoke_run,
     GROUP_KV, false, {1, 1, "lease revoke command needs 1 argument"}},
    {"lease timetolive", "<leaseID> [options]", "Shows a lease's remaining TTL",
     lease_timetolive_flags, lease_timetolive_run, GROUP_KV, false,
     {1, 1, "lease timetolive command needs lease ID as argument"}},
    {"lease list", "", "Shows the ID of every lease", NULL, lease_list_run, GROUP_KV, false,
     NO_ARGS},
    {"lease keep-alive", "[options] <leaseID>", "Renews a lease until interrupted",
     lease_keepalive_flags, lease_keepalive_run, GROUP_KV, false,
     {1, 1, "lease keep-alive command needs lease ID as argument"}},
    {"member", "", "Lists and changes the cluster's members", NULL, NULL, GROUP_CLUSTER, false,
     NO_ARGS},
    {"member add", "<memberName> [options]", "Adds a member", member_add_flags, member_add_run,
     GROUP_CLUSTER, false, OWN_ARGS},
    {"member remove", "<memberID or name>", "Removes a member", NULL, member_remove_run, GROUP_CLUSTER,
     false, {1, 1, "member ID is not provided"}},
    {"member update", "<memberID or name> [options]", "Changes a member's peer URLs", member_update_flags,
     member_update_run, GROUP_CLUSTER, false, {1, 1, "member ID is not provided"}},
    {"member list", "", "Shows each member's ID, name and URLs", member_list_flags, member_list_run, GROUP_CLUSTER,
     false, NO_ARGS},
    {"member promote", "<memberID or name>", "Promotes a learner to a voting member", NULL,
     member_promote_run, GROUP_CLUSTER, false, {1, 1, "member ID is not provided"}},
    {"snapshot", "", "Saves, checks and restores snapshots", NULL, NULL, GROUP_CLUSTER, false,
     NO_ARGS},
    {"snapshot save", "<filename>", "Saves a snapshot of one member to a file", NULL,
     snapshot_save_run, GROUP_CLUSTER, false,
     {1, 1, "snapshot save expects one argument <filename>"}},
    {"snapshot restore", "<filename> [options]", "Creates a data directory from a snapshot",
     restore_flags, snapshot_restore_run, GROUP_CLUSTER, false, OWN_ARGS},
    {"snapshot status", "<filename>", "Checks a snapshot and shows its hash, revision and size",
     NULL, snapshot_status_run, GROUP_CLUSTER, false, OWN_ARGS},
    {"make-mirror", "[options] <destination>",
     "Copies keys to another cluster and keeps them in sync", make_mirror_flags, make_mirror_run,
     GROUP_UTILITY, false, {1, 1, "make-mirror takes one destination argument"}},
    {"status", "", "Shows each member, and each fault with its fix", NULL, ctl_status_run,
     GROUP_INSPECT, false, {0, 0, "status takes no arguments; name members with --endpoints"}},
    {"dashboard", "[options]", "Serves a read-only web page about the cluster, on this host",
     dashboard_flags, dashboard_run, GROUP_INSPECT, false,
     {0, 0, "dashboard takes no arguments; name members with --endpoints"}},
    {"lock", "<lockname> [exec-command arg1 arg2 ...]", "Acquires a lock and holds it", lock_flags,
     lock_run, GROUP_CONCURRENCY, false,
     {1, SIZE_MAX, "lock takes a lock name argument and an optional command to execute"}},
    {"elect", "<election-name> [proposal]", "Campaigns in a leader election, or observes it",
     elect_flags, elect_run, GROUP_CONCURRENCY, false,
     {1, 2, "elect takes one election name argument and an optional proposal argument"}},
    {"auth", "", "Turns authentication on or off", NULL, NULL, GROUP_AUTH, false, NO_ARGS},
    {"auth enable", "", "Turns authentication on", NULL, auth_enable_run, GROUP_AUTH, false,
     {0, 0, "auth enable command does not accept any arguments"}},
    {"auth disable", "", "Turns authentication off", NULL, auth_disable_run, GROUP_AUTH, false,
     {0, 0, "auth disable command does not accept any arguments"}},
    {"auth status", "", "Shows whether authentication is on", NULL, auth_status_run, GROUP_AUTH,
     false, {0, 0, "auth status command does not accept any arguments"}},
    {"user", "", "Manages users and their roles", NULL, NULL, GROUP_AUTH, false, NO_ARGS},
    {"user add", "<user name or user:password> [options]", "Creates a user", user_add_flags,
     user_add_run, GROUP_AUTH, false,
     {1, 1, "user add command requires user name as its argument"}},
    {"user delete", "<user name>", "Removes a user's account", NULL, user_delete_run, GROUP_AUTH, false,
     {1, 1, "user delete command requires user name as its argument"}},
    {"user get", "<user name> [options]", "Shows a user's roles", user_get_flags, user_get_run,
     GROUP_AUTH, false, {1, 1, "user get command requires user name as its argument"}},
    {"user list", "", "Shows every user's name", NULL, user_list_run, GROUP_AUTH, false,
     {0, 0, "user list command requires no arguments"}},
    {"user passwd", "<user name> [options]", "Changes a user's password", user_passwd_flags,
     user_passwd_run, GROUP_AUTH, false,
     {1, 1, "user passwd command requires user name as its argument"}},
    {"user grant-role", "<user name> <role name>", "Adds a role to those that a user holds", NULL,
     user_grant_role_run, GROUP_AUTH, false,
     {2, 2, "user grant command requires user name and role name as its argument"}},
    {"user revoke-role", "<user name> <role name>", "Takes one of a user's roles away", NULL,
     user_revoke_role_run, GROUP_AUTH, false,
     {2, 2, "user revoke-role requires user name and role name as its argument"}},
    {"role", "", "Manages roles and their permissions", NULL, NULL, GROUP_AUTH, false, NO_ARGS},
    {"role add", "<role name>", "Creates a role", NULL, role_add_run, GROUP_AUTH, false,
     {1, 1, "role add command requires role name as its argument"}},
    {"role delete", "<role name>", "Removes a role and takes it from its users", NULL, role_delete_run, GROUP_AUTH, false,
     {1, 1, "role delete command requires role name as its argument"}},
    {"role get", "<role name>", "Shows a role's permissions", NULL, role_get_run, GROUP_AUTH,
     false, {1, 1, "role get command requires role name as its argument"}},
    {"role list", "", "Shows every role's name", NULL, role_list_run, GROUP_AUTH, false,
     {0, 0, "role list command requires no arguments"}},
    {"role grant-permission", "[options] <role name> <permission type> <key> [endkey]",
     "Grants a role access to a key or a range", role_permission_flags, role_grant_permission_run,
     GROUP_AUTH, false,
     {3, 4, "role grant command requires role name, permission type, and key [endkey] as its argument"}},
    {"role revoke-permission", "<role name> <key> [endkey]",
     "Revokes a role's access to a key or a range", role_permission_flags,
     role_revoke_permission_run, GROUP_AUTH, false,
     {2, 3, "role revoke-permission command requires role name and key [endkey] as its argument"}},
    {"check", "", "Runs load tests against a cluster", NULL, NULL, GROUP_UTILITY, false, NO_ARGS},
    {"check perf", "[options]", "Checks a cluster's write throughput and latency", check_perf_flags,
     check_perf_run, GROUP_UTILITY, false, NO_ARGS},
    {"check datascale", "[options]", "Measures a server's memory use for a number of keys",
     check_datascale_flags, check_datascale_run, GROUP_UTILITY, false, NO_ARGS},
    {"completion", "[bash|zsh|fish|powershell]", "Prints a shell completion script", NULL,
     ctl_completion_run, GROUP_UTILITY, false, OWN_ARGS},
    {"downgrade", "", "Prepares or cancels a downgrade of the cluster", NULL, NULL, GROUP_CLUSTER,
     false, NO_ARGS},
    {"downgrade validate", "<TARGET_VERSION>",
     "Checks that the cluster can be downgraded to a version", NULL, downgrade_validate_run,
     GROUP_CLUSTER, false, {0, 1, "too many arguments"}},
    {"downgrade enable", "<TARGET_VERSION>", "Starts a downgrade to a version", NULL,
     downgrade_enable_run, GROUP_CLUSTER, false, {0, 1, "too many arguments"}},
    {"downgrade cancel", "", "Cancels a downgrade", NULL, downgrade_cancel_run, GROUP_CLUSTER,
     false, NO_ARGS},
    {"usage", "[options] [prefix]", "Shows keys, bytes and history by prefix", usage_query_flags,
     usage_run, GROUP_INSPECT, false, {0, 1, "usage takes at most one prefix"}},
    {"top", "[options]", "Shows calls and bytes by client, method and prefix", top_flags, top_run,
     GROUP_INSPECT, false, NO_ARGS},
    {"clients", "[options] [prefix]", "Shows connections with their watches, leases and locks",
     clients_flags, clients_run, GROUP_INSPECT, false, {0, 1, "clients takes at most one prefix"}},
    {"changes", "[options] <prefix>", "Shows what has changed under a prefix", changes_flags,
     changes_run, GROUP_INSPECT, false,
     {1, 1, "changes takes one prefix; \"\" stands for all keys"}},
    {"report", "[options] [filename]", "Writes an archive for a bug report, without secrets",
     report_flags, report_run, GROUP_INSPECT, false,
     {0, 1, "report takes at most one argument, the name of the archive"}},
    {"undo", "[options] <prefix>", "Takes back changes under a prefix, and keeps all other writes",
     undo_flags, undo_run, GROUP_KV, false,
     {1, 1, "undo takes one prefix; \"\" stands for all keys"}},
    {"options", "", "Lists the flags that every command takes", NULL, options_run, GROUP_UTILITY,
     false, NO_ARGS},
    {"help", "[command]", "Shows the help of a command", NULL, help_run, GROUP_UTILITY, false,
     OWN_ARGS},
    {0}};

void command_check_arity(const struct command *c, size_t n_args)
{
    const struct arity *a = &c->arity;
    if (n_args >= a->min && n_args <= a->max) {
        return;
    }
    if (a->refusal != NULL) {
        ctl_fail(EXIT_BAD_ARGS, "%s", a->refusal);
    }
    /* The surplus is not shown, because it may be part of a password or a secret value. */
    if (a->max == 0) {
        ctl_fail(EXIT_BAD_ARGS, "%s takes no arguments", c->path);
    }
    ctl_fail(EXIT_BAD_ARGS, "%s takes at most %zu arguments, not %zu; quote one that has spaces",
             c->path, a->max, n_args);
}

const char *command_name(const struct command *c)
{
    const char *space = strrchr(c->path, ' ');
    return space == NULL ? c->path : space + 1;
}

bool command_is_child(const struct command *parent, const struct command *c)
{
    if (parent == NULL) {
        return strchr(c->path, ' ') == NULL;
    }
    size_t n = strlen(parent->path);
    return strncmp(c->path, parent->path, n) == 0 && c->path[n] == ' ' &&
           strchr(c->path + n + 1, ' ') == NULL;
}

const struct command *command_child(const struct command *parent, const char *word)
{
    const struct command *found = NULL;
    size_t n_found = 0;
    for (const struct command *c = commands; c->path != NULL; c++) {
        if (!command_is_child(parent, c)) {
            continue;
        }
        if (strcmp(command_name(c), word) == 0) {
            return c;
        }
        if (c->group != GROUP_INSPECT && strncmp(command_name(c), word, strlen(word)) == 0) {
            found = c;
            n_found++;
        }
    }
    return n_found == 1 ? found : NULL;
}

void command_flags(const struct command *c, struct arena *arena, struct flag_set *out)
{
    flags_init(out, arena);
    flags_add(out, global_flags);
    for (const struct command *p = commands; c != NULL && p->path != NULL; p++) {
        if (p->any_place && (p == c || command_is_child(p, c))) {
            flags_add(out, p->flags);
        }
    }
    out->n_inherited = out->n;
    if (c != NULL && !c->any_place) {
        flags_add(out, c->flags);
    }
}
