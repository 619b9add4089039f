/* commands.c - the table of commands. */
#include <string.h>

#include "tools/pintleutl/usage_report.h"
#include "tools/pintleutl/utl.h"

/* help is answered in main.c. */
const struct utl_command utl_commands[] = {
    {.path = "check",
     .use = "<data directory or file> [flags]",
     .text = "Finds damage in a store, log or snapshot, and says what can be saved",
     .flags = check_files_flags,
     .run = check_files_run,
     .arity = UTL_ONE_ARG},
    {.path = "completion",
     .use = "[bash|zsh|fish|powershell]",
     .text = "Prints a shell completion script",
     .run = completion_run,
     .arity = UTL_OWN_ARGS},
    {.path = "defrag",
     .use = "[flags]",
     .text = "Defragments a stopped member's store to free disk space",
     .flags = defrag_flags,
     .run = defrag_run,
     .required = OPT_DATA_DIR},
    {.path = "dump", .text = "Prints a log or a store as readable lines"},
    {.path = "dump log",
     .use = "<data or WAL directory> [flags]",
     .text = "Prints the entries of a log, or writes them as etcd WAL files",
     .flags = dump_log_flags,
     .run = dump_log_run,
     .arity = UTL_ONE_ARG},
    {.path = "dump store",
     .use = "<data directory or file> [flags]",
     .text = "Prints the rows of a store or snapshot",
     .flags = dump_store_flags,
     .run = dump_store_run,
     .arity = UTL_ONE_ARG},
    {.path = "export",
     .use = "[flags]",
     .text = "Converts a data directory for etcd, or writes a snapshot of it",
     .flags = export_flags,
     .run = export_run,
     .required = OPT_DATA_DIR,
     .arity = UTL_OWN_ARGS},
    {.path = "hashkv",
     .use = "<filename> [flags]",
     .text = "Hashes the keys and history in a store or snapshot",
     .flags = hashkv_flags,
     .run = hashkv_run,
     .arity = UTL_ONE_ARG},
    {.path = "help", .use = "[command] [flags]", .text = "Shows the help of a command"},
    {.path = "import",
     .use = "[flags]",
     .text = "Converts a data directory of etcd in place and keeps the original",
     .flags = import_flags,
     .run = import_run,
     .required = OPT_DATA_DIR,
     .arity = UTL_OWN_ARGS},
    {.path = "migrate",
     .use = "[flags]",
     .text = "Changes nothing, and exists for scripts; use export to go back to etcd",
     .flags = migrate_flags,
     .run = migrate_run,
     .required = OPT_DATA_DIR,
     .required_too = OPT_TARGET_VERSION},
    {.path = "peer-certificate",
     .use = "<host> [flags]",
     .text = "Writes peer.pem and peer-ca.crt from the members' secret on standard input",
     .run = peer_certificate_run,
     .arity = UTL_ONE_ARG},
    {.path = "recover",
     .use = "<data directory>... [flags]",
     .text = "Compares the survivors of a lost quorum, and starts a new cluster from one",
     .flags = recover_flags,
     .run = recover_run,
     .arity = UTL_OWN_ARGS},
    {.path = "snapshot", .text = "Checks and restores snapshots"},
    {.path = "snapshot list",
     .use = "<s3://bucket/prefix> [flags]",
     .text = "Lists the snapshots in a bucket, and how far the log leads from each",
     .run = list_run,
     .arity = UTL_ONE_ARG},
    {.path = "snapshot restore",
     .use = "<filename> --data-dir {output dir} [options] [flags]",
     .text = "Creates a data directory from a snapshot, or from s3://bucket/prefix",
     .flags = restore_flags,
     .run = restore_run,
     .arity = UTL_OWN_ARGS},
    {.path = "snapshot status",
     .use = "<filename> [flags]",
     .text = "Checks a snapshot and shows its hash, revision and size",
     .run = status_run,
     .arity = UTL_OWN_ARGS},
    {.path = "snapshot verify",
     .use = "<s3://bucket/prefix> [flags]",
     .text = "Restores a bucket's backup in a temporary directory, and shows its hash",
     .flags = verify_flags,
     .run = verify_run,
     .arity = UTL_ONE_ARG},
    {.path = "usage",
     .use = "<data directory or file> [prefix] [flags]",
     .text = "Shows keys, bytes and history by prefix in a store, snapshot or backup",
     .flags = usage_query_flags,
     .run = usage_file_run,
     .arity = UTL_OWN_ARGS},
    {.path = "version",
     .use = "[flags]",
     .text = "Shows the matching etcdutl version; --version shows Pintle's",
     .run = version_run},
    {.path = NULL},
};

const char *utl_command_name(const struct utl_command *c)
{
    const char *blank = strrchr(c->path, ' ');
    return blank == NULL ? c->path : blank + 1;
}

bool utl_is_child(const struct utl_command *parent, const struct utl_command *c)
{
    const char *name = utl_command_name(c);
    if (parent == NULL) {
        return name == c->path;
    }
    size_t n = strlen(parent->path);
    return name == c->path + n + 1 && strncmp(c->path, parent->path, n) == 0;
}

const struct utl_command *utl_child(const struct utl_command *parent, const char *word)
{
    const struct utl_command *found = NULL;
    size_t n_found = 0;
    for (const struct utl_command *c = utl_commands; c->path != NULL; c++) {
        if (!utl_is_child(parent, c) || strncmp(utl_command_name(c), word, strlen(word)) != 0) {
            continue;
        }
        if (strcmp(utl_command_name(c), word) == 0) {
            return c;
        }
        found = c;
        n_found++;
    }
    return n_found == 1 && word[0] != '\0' ? found : NULL;
}

void utl_flags_of(const struct utl_command *c, struct arena *arena, struct flag_set *out)
{
    flags_init(out, arena);
    flags_add(out, utl_global_flags);
    out->n_inherited = out->n;
    flags_add(out, c == NULL ? NULL : c->flags);
}
