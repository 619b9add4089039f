/* command.c - the command line and the help pages; see command.h. */
#include "tools/pintle/up/command.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "tools/cli/usage.h"
#include "tools/pintle/up/host.h"

#define FLAG_FILE "tools/pintle/up/flags.def"
#include "tools/cli/define_tables.h"

static const struct command {
    const char *name, *use, *text;
    void (*run)(struct host *h);
    size_t n_arguments_max;
    const struct flag *tables[8];
} commands[] = {
    {"up",
     "[flags]",
     "Makes this host a member of a store with TLS, authentication, compression, compaction and\n"
     "backups. It starts a new cluster, or joins one. On a member, it applies the flags that you\n"
     "give, and takes the cluster's shared settings. It never deletes data.\n"
     "With --adopt, it takes over a running etcd instead, and clients see no change.\n"
     "As root on a host with systemd, it starts the service. Otherwise, or with a\n--data-dir "
     "below /home, /root or /tmp, it runs in the "
     "foreground.\n\n"
     "Examples:\n"
     "  sudo pintle up\n"
     "  ssh a sudo pintle invite | sudo pintle up --join -\n"
     "  sudo pintle up --adopt --user root --apply\n"
     "  sudo pintle up --cert-file a.crt --key-file a.key --trusted-ca-file ca.crt \\\n"
     "    --peer-cert-file p.crt --peer-key-file p.key --peer-trusted-ca-file peer-ca.crt \\\n"
     "    --cert admin.crt --key admin.key\n",
     up_run,
     0,
     {up_own_flags, up_adopt_flags, up_member_flags, up_shared_flags, up_tls_flags, up_admin_flags,
      up_place_flags}},
    {"invite",
     "[flags]",
     "Prints an invitation for other hosts. It holds the keys of the CAs, so whoever has it is\n"
     "root until they are replaced. Keep one in a safe place, for a restore on a blank host.\n"
     "A cluster with your own certificates has no such keys, and invites no application.\n"
     "With --user, it writes the files for an application instead. To revoke those, delete the "
     "user.\n\n"
     "Examples:\n"
     "  sudo pintle invite --out cluster.invitation\n"
     "  pintle invite --new 192.0.2.1,192.0.2.2,192.0.2.3 --out cluster.invitation\n"
     "  sudo pintle invite --user shop --prefix /shop/ --out shop\n",
     up_invite_run,
     0,
     {up_invite_flags, up_place_flags}},
    {"restore",
     "[SOURCE] [flags]",
     "Makes this host the only member of a new cluster, from a backup. All later writes are lost.\n"
     "SOURCE is a directory of backups, a snapshot or s3://BUCKET/PREFIX. The default is this "
     "host's\n"
     "backups, or else its bucket. The old data is set aside. Stop the other members first, and\n"
     "afterwards join them with `pintle up --join`. Without --apply, it only prints the plan.\n\n"
     "Examples:\n"
     "  sudo pintle restore --to-time 2026-12-25T06:30:00Z --gone b,c\n"
     "  zcat backup.db.gz | sudo pintle restore - --gone b,c\n"
     "  pintle restore backup.db --copy --data-dir /tmp/rehearsal --apply\n",
     up_restore_run,
     1,
     {up_restore_flags, up_recover_flags, up_member_flags, up_shared_flags, up_tls_flags,
      up_admin_flags, up_place_flags}},
    {"recover",
     "[flags]",
     "Makes this host the only member of a new cluster, from its own store, after a majority is\n"
     "lost for good. Choose the survivor with the highest term, and then the highest index.\n"
     "The old data is set aside. Stop the other survivors first, and afterwards join them with\n"
     "`pintle up --join`. Without --apply, it only prints the plan.\n\n"
     "Examples:\n"
     "  sudo pintle recover --gone b,c\n",
     up_recover_run,
     0,
     {up_survivor_flags, up_recover_flags, up_member_flags, up_shared_flags, up_tls_flags,
      up_admin_flags, up_place_flags}},
};

/* It looks at the words themselves, so that a command line which the parser refuses is answered in
 * JSON too. */
static bool asks_for_json(int argc, char **argv)
{
    bool asks = false;
    for (int i = 2; i < argc; i++) {
        asks |= str_in(argv[i], STRINGS("-wjson", "-w=json", "--write-out=json")) ||
                (str_eq(argv[i], "json") && str_in(argv[i - 1], STRINGS("-w", "--write-out")));
    }
    return asks;
}

static void parse(struct host *h, const struct command *c, int argc, char **argv)
{
    flags_init(&h->flags, h->arena);
    for (const struct flag *const *table = c->tables; *table != NULL; table++) {
        flags_add(&h->flags, *table);
    }
    enum err e = flags_parse(&h->flags, (const char *const *)argv + 2, (size_t)argc - 2, &h->ec);
    if (e == ERR_END) {
        printf("%s\nUsage:\n  pintle %s %s\n\nFlags:\n", c->text, c->name, c->use);
        usage_sort(h->flags.flags, h->flags.n);
        usage_flags(h->flags.flags, h->flags.n, c->name, stdout);
        exit(0);
    }
    if (asks_for_json(argc, argv)) {
        host_reserve_output(h);
    }
    /* Refuse an invitation that was pasted as an argument. This comes before the parser's error,
     * which could print the argument, and with it the private keys. */
    for (int i = 2; i < argc; i++) {
        if (strstr(argv[i], "-ca-key ") != NULL || str_eq(argv[i], "client-ca-key")) {
            host_fail(h, "an invitation must not be an argument, because other users can read "
                         "those. Give the name of its file, or - for standard input.");
        }
    }
    if (e == OK && c->run != up_invite_run) {
        h->is_dry_run = flag_yes(&h->flags, OPT_DRY_RUN);
        if (!str_in(flag_text(&h->flags, OPT_WRITE_OUT), STRINGS("simple", "json"))) {
            e = err_set(&h->ec, ERR_INVALID, "--write-out takes simple or json");
        }
    }
    if (e == OK && h->flags.n_args > c->n_arguments_max) {
        e = err_set(&h->ec, ERR_INVALID, "unexpected argument %s",
                    str_quote(h->arena, h->flags.args[c->n_arguments_max]));
    }
    if (e != OK) {
        (void)fprintf(stderr, "Error: %s\nRun `pintle %s --help` for usage.\n", h->ec.text,
                      c->name);
        (void)host_report(h, h->ec.text); /* the status says that it has failed */
        exit(2);
    }
}

void up_command_run(int argc, char **argv)
{
    for (size_t i = 0; argc > 1 && i < ARRAY_LEN(commands); i++) {
        if (str_eq(argv[1], commands[i].name)) {
            struct host h = {.arena = xarena_create(0), .program = argv[0]};
            (void)signal(SIGPIPE, SIG_IGN); /* a closed connection then gives EPIPE */
            (void)setvbuf(stdout, NULL, _IOLBF, 0);
            (void)umask(077);
            parse(&h, &commands[i], argc, argv);
            /* `invite --new` runs on any computer, and reads none of its files. */
            if (commands[i].run != up_invite_run || !flag(&h.flags, OPT_NEW)->changed) {
                host_open(&h);
            }
            commands[i].run(&h);
            host_finish(&h);
        }
    }
}
