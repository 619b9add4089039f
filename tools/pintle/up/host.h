/* host.h - the state and the helpers that the commands `up`, `invite`, `restore` and `recover`
 * share.
 *
 * What        A struct host lasts for one run of a command. It has the paths and the content of the
 *             host's files, and controls the member's service.
 * Callers     this folder.
 * Thread      main.
 * Invariants  A command changes the data, the record or the settings only between host_stop and
 *             host_start, while it has locked the data directory. Each change is atomic, and their
 *             order lets the same command finish what a crash has interrupted.
 * Errors      Every failure ends the process through host_fail, so no function here returns one.
 */
#ifndef TOOLS_PINTLE_UP_HOST_H
#define TOOLS_PINTLE_UP_HOST_H

#include "api/client/client.h"
#include "recovery/migrate/swap.h"
#include "tools/pintle/state/admin.h"
#include "tools/pintle/state/shared.h"
#include "tools/pintle/up/decide.h"
#include "tools/pintle/up/flags.def"

#define HOST_UNIT "pintle.service"
#define HOST_JOURNAL "`sudo journalctl -eu pintle`"
#define HOST_JOIN_COMMAND "ssh MEMBER sudo pintle invite | sudo pintle up --join -"
#define HOST_LEARNERS_MAX "8" /* so that a whole cluster can join at once */
/* On an adopted host, this file lets the service start, and keeps the old unit from starting. It has
 * the second name before that switch, and while the host is being given back. */
#define HOST_ADOPTED SYSTEM_SETTINGS_DIR "/adopted"
#define HOST_ADOPTING SYSTEM_SETTINGS_DIR "/adopting"

/* The learner that a join has asked the cluster to add. */
struct added_learner {
    const char *peer_url; /* NULL: there is none */
    uint64_t cluster_id;
    const char *const *urls; /* at which that cluster is asked */
    /* The host had the CAs' keys before, and the cluster may have stopped to count it as a former
     * host. Until the record has the learner's id, only the learner shows that the host exists. */
    bool stands_for_keys;
};

/* Settings are lists of "flag=value", with the names of the server's flags. */
struct host {
    struct arena *arena; /* owned until the process ends */
    const char *program;
    struct flag_set flags;
    struct err_ctx ec;

    bool is_system;  /* the paths are those of the packaged service */
    bool is_service; /* systemd runs the member; otherwise this process executes the server */
    bool is_adopted; /* the data directory is the operator's, and keeps its owner */
    bool has_user;   /* `user` is known */
    struct file_owner user; /* of the service */
    const char *state_dir, *data_dir;
    const char *settings_file;  /* `up` writes this one */
    const char *overrides_file; /* the operator writes this one */

    struct host_record record;   /* as on disk, until a command changes it after host_stop */
    const char *const *saved;    /* the settings on disk */
    const char *const *settings; /* those that host_write_state will write */
    /* The member's or the cluster's settings before this command's flags; NULL for a new cluster. */
    const char *const *inherited;
    const char *const *shared;  /* host_write_state puts this into the record (record.h) */
    const char *const *invited; /* those of the invitation that host_choose_cas has got, or NULL */
    const char *const *overrides;
    bool has_overrides;           /* their file sets a variable */
    const char *settings_problem; /* a line of either file that systemd ignores, or NULL */

    /* The CAs that the command uses, and that host_write_state will write. */
    struct authorities cas;
    struct client_tls tls;      /* for the user root, issued by `cas`; or that of `admin` */
    struct client_tls peer_tls; /* one for the peer ports, once ask_peer_ports has needed it */
    struct admin admin;         /* empty, unless the certificates are the operator's */
    const char *typed_password; /* the answer to the prompt, which comes only once */

    struct member_swap swap; /* holds the lock on the data directory after host_stop */
    bool has_stopped_service;
    /* If positive, a restore listens at the client port with it, until the member takes over. */
    int claim_fd;
    struct added_learner added; /* host_fail removes it again (way.h) */

    const char *unit;    /* the service's unit with its drop-ins, once a trial has needed it */
    const char *drop_in; /* trials add this one, which an adoption has not written yet; or NULL */
    unsigned n_trials;
    const char *checked_settings;       /* the text that host_check_needs has passed */
    struct host_record former;          /* the record as host_lock has found it */
    bool has_written;                   /* host_write_state has run */
    const char *undone;                 /* why the change was taken back; host_fail appends it */
    bool is_adopting;                   /* the command is `up --adopt` */
    uint64_t revoke_before_ms;          /* until then, the adoptions' lease is this command's */
    void (*on_failure)(struct host *h); /* host_fail calls it once, after its message; or NULL */

    bool is_dry_run;
    const char *change; /* the first thing that the command has changed; NULL: nothing so far */
    int json_fd;        /* if positive, the real standard output, which waits for the result */
};

/* --- host.c --- */

/* Print "Error: ...", start the service again if this command has stopped it, and exit with 1. */
_Noreturn void host_fail(struct host *h, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Fail with h->ec unless `e` is OK. */
void host_check(struct host *h, enum err e);

/* Returns `path` as an absolute path without a final slash. It must be absolute because it may be
 * saved in the settings, which are read from other working directories. */
const char *host_full_path(struct host *h, const char *path);
/* Whether the record has the keys of CAs. A removed host has erased them. */
bool host_has_keys(const struct host *h);
/* Whether the member's certificates, if it has any, are the operator's files. */
bool host_has_operators_tls(const struct host *h);
/* Find the paths from the flags, and read the record and the settings. It changes no file. */
void host_open(struct host *h);
/* Lock the state directory, so that no other command works on this host until this process ends or
 * executes the server. A removed host that still has its keys erases them here. */
void host_lock(struct host *h);
struct local_data host_read_data(struct host *h);
bool host_has_etcds_data(struct host *h);
/* Read the invitation in a file, or on standard input for "-". */
struct host_record host_read_invitation(struct host *h, const char *path);
/* Choose h->cas. These are the host's own CAs, unless it has none, or the CAs of `invitation` are
 * newer or unrelated. `invitation` may be NULL. If neither has any, new CAs are created. */
void host_choose_cas(struct host *h, const struct host_record *invitation);
void host_use_cas(struct host *h, struct authorities cas);
/* Stop trusting the old CAs if the cluster has finished replacing them, which shows in their
 * absence from `noted_cas`, the cluster's notes of the kind NOTE_CA. An invitation that was made
 * during the replacement still has the old CAs. */
void host_follow_notes(struct host *h, const char *const *noted_cas);
/* Write the settings, and then the record with h->cas. */
void host_write_state(struct host *h);
/* Write only the settings. */
void host_write_settings(struct host *h);
/* Make h->swap.next the member's files. The old ones are kept, and their place is printed. */
void host_commit_data(struct host *h, const struct local_data *old);

/* --- credentials.c --- */

/* The credentials in the command's flags. */
struct admin host_given_admin(struct host *h);
/* Set h->admin and h->tls. Each part comes from the flags, or else from the stored credentials, or
 * else from what h->admin has already, or else from the TLS files in h->settings. */
void host_choose_admin(struct host *h);
/* Store h->admin, if the certificates are the operator's. The member may be running. */
void host_write_admin(struct host *h);

/* --- script.c --- */

/* Call this before any change of the host or the cluster that no earlier call has covered. `what`
 * completes "The command would now". A dry run ends here, with the status 0. */
void host_change(struct host *h, const char *what);
/* Fail if a member has locked the data directory. Unlike host_stop, it changes nothing. */
void host_refuse_running(struct host *h);
/* Keep standard output for host_report. All other output goes to standard error from now on. */
void host_reserve_output(struct host *h);
/* Write the result as JSON, if that was asked for and has not been done. `error` is NULL after a
 * success. Returns false if the write fails. */
bool host_report(struct host *h, const char *error);
/* End the process after a success. */
_Noreturn void host_finish(struct host *h);

/* --- service_user.c --- */

/* Switch the identity with which files are accessed. From host_lock on, a command that manages the
 * systemd service writes as the service's user, except where it switches to root. Both do nothing
 * for a member that runs in the foreground. */
void host_write_as_root(const struct host *h);
void host_write_as_service(struct host *h);
/* Create a directory durably, unless it exists. */
void host_make_directory(struct host *h, const char *path, mode_t mode);
/* The same for a private directory of the member. The service's user becomes its owner. */
void host_provide_directory(struct host *h, const char *path);
/* The same for the directory of backups. An existing one that may belong to other programs is left
 * alone. */
void host_provide_backups(struct host *h);
/* Whether host_provide_backups would give `path` to the service's user. */
bool host_may_take_backups(struct host *h, const char *path);
/* Fail if the data directory is root's, and has the files of other programs. */
void host_refuse_other_files(struct host *h);

/* --- trial_unit.c --- */

/* The answer to a question of trial.h, from a process that systemd has started like the member, with
 * h->settings. */
const char *host_ask_service(struct host *h, const char *question, const char *argument);
/* The errno with which the service would fail to keep files at `path`, or 0. ENOENT means that its
 * sandbox hides the path. `is_own`: the directory will be created for its user, or given to it. */
int host_directory_error(struct host *h, const char *path, bool is_own);

/* --- needs.c --- */

bool host_is_emptied_at_boot(struct host *h, const char *path);
/* Fail if the member could not keep its data, or its backups at a new place. */
void host_check_needs(struct host *h);

/* --- change.c --- */

/* The last check of `up` on a member: fail if its changes need a restart that would cost the cluster
 * its quorum, unless --force is given. */
void host_check_restart(struct host *h);
/* Fail unless the other voters of the cluster keep a quorum while `self` is stopped. */
void host_check_quorum_without(struct host *h, const struct target *cluster,
                               const struct known_member *self);
/* The started member has exited. Undo this command's change of its settings, start it, and fail. */
_Noreturn void host_handle_exit(struct host *h);

/* --- service.c --- */

/* Run systemctl, which is the first of the words, and return its output. */
const char *host_systemctl(struct host *h, const char *const *words);
bool host_service_has_process(struct host *h);
/* The last lines of a unit's journal that are no routine messages, each behind a line end. */
const char *host_journal(struct host *h, const char *unit);
/* Whether the service has settings that neither the package nor `up` has made. Returns their file,
 * or NULL. */
const char *host_find_foreign_settings(struct host *h);
/* Fail if it has such settings, and `up` has never set this host up. */
void host_refuse_foreign_settings(struct host *h);
/* Stop the service, lock the data directory, and read the record again. A second call does nothing. */
void host_stop(struct host *h);
/* Start the systemd service and wait until it is ready. For a member in the foreground, execute the
 * server instead, and do not return. `next_steps` is printed at the end, or just before the server
 * is executed. */
void host_start(struct host *h, const char *next_steps);
/* Unlock the data directory, and start the service again if host_stop found it running. */
void host_resume(struct host *h);

/* --- copy.c --- */

/* Call this repeatedly while the service is not ready, with *ask_at_ms 0 at first. It prints the
 * progress of a copy, which postpones *end_ms unless --timeout was given. After *end_ms it fails if
 * the leader knows the cause, and else returns false. */
bool host_follow_copy(struct host *h, uint64_t *ask_at_ms, uint64_t *end_ms);

/* --- settings.c --- */

/* The value that the server will get for this flag, after the operator's overrides, or "". */
const char *host_setting(const struct host *h, const struct flag_key *key);
/* The same for a flag that names a file, but NULL if it is empty. */
const char *host_file(const struct host *h, const struct flag_key *key);
/* The value of a flag on this command's line. NULL if it was not given, or the command lacks it. */
const struct flag_value *host_given(const struct host *h, const char *name);
/* Change one of h->settings. It fails for a value that the file cannot hold. */
void host_set(struct host *h, const char *name, const char *value);
/* The first URL of such a setting. */
const char *host_url(struct host *h, const struct flag_key *key);
/* All advertised peer URLs, sorted as in the member list. A known_member has the first. */
const char **host_peer_urls(struct host *h);
const char *const *host_read_settings(struct host *h, const char *path, bool *has_lines);
/* Copy the AWS_ variables of the overrides file into this process's environment, so that a restore
 * reaches the bucket with the service's credentials. */
void host_export_bucket_keys(struct host *h);
const char *host_settings_text(struct host *h);
/* The server's variables, as "ETCD_NAME=value". */
const char *const *host_variables(struct host *h);
const char *const *host_shared_settings(struct host *h);
/* Compute h->settings. Each of these sources overrides the ones before it: the defaults, the saved
 * settings, the `invited` ones, and the flags. `address` is the default for this host's address, or
 * NULL to take that of the default route. */
void host_choose_settings(struct host *h, const char *const *invited, const char *address);
void host_set_name(struct host *h, const char *name);
/* Fail if the server would refuse the settings, or could not listen at a new address, or if they
 * would begin plain backups in a bucket without --snapshot-unencrypted. It includes
 * host_check_needs, and changes nothing. */
void host_check_settings(struct host *h);
/* The part of that which looks at no port, since a restore may already hold its own. */
void host_check_values(struct host *h);
/* Whether host_write_state would change the settings, the CAs or the names of --tls-san. */
bool host_has_changes(struct host *h);
void host_print_choices(struct host *h);

/* --- shared.c --- */

/* For `up` on a member or a founder: compute h->settings and h->shared from the newest note that
 * can be found without waiting, and from the flags. Fail if a member's store does not fit the quota.
 * Returns the URL of a voter that has a quorum and lacks h->shared, or NULL. */
const char *host_choose_shared(struct host *h, bool founds);
/* For a join: set h->shared, and return the settings of the cluster. */
const char *const *host_take_shared(struct host *h, const struct target *cluster,
                                    const struct host_record *invitation);
/* Fail if the store of the cluster does not fit the quota with which this host would join. */
void host_check_joining_quota(struct host *h, const struct target *cluster);

/* --- address.c --- */

/* This host's best address for the route to `url`, or with NULL for its default route. If it has no
 * candidate (base/local_address.h), that is "" on a host with such a route, and else loopback. */
const char *host_find_address(struct host *h, const char *url);
const char *host_find_name(struct host *h);
/* Whether a DNS name or an IP address stands for an address of this host. */
bool host_has_address(const char *address);
/* The address to advertise, and that to listen at. A host keeps its saved ones unless a flag says
 * otherwise. `found` is NULL except in a join, where it replaces a saved address that is gone. */
void host_choose_addresses(struct host *h, const char *found, const char *out[2]);
/* Fail if the host has moved or is a copy of a running member, or if a new name does not lead here. */
void host_check_address(struct host *h);
/* The same for a join that finds no quorum, and so starts the member without taking any flag. */
void host_check_former_address(struct host *h);
/* Fail if the member `self` answers from another host, or from another directory of this one. A copy
 * of a member's disk looks like that member after a move. */
void host_refuse_copy(struct host *h, uint64_t cluster_id, const struct known_member *self);
/* What to add to an error about a missing quorum if this host has moved, or "". */
const char *host_moved_advice(struct host *h);
/* Print what the operator should know of an address that is new or will expire. */
void host_print_address(struct host *h);
/* Make all calls to the member's advertised URL go to where it listens with h->settings. */
void host_aim_at_member(struct host *h);
/* The addresses that the member has had according to `old`, and that its certificate keeps. */
const char *const *host_former_addresses(struct host *h, const struct host_record *old);

/* --- cas.c --- */

/* Checks --new-cas, --cas-from or --drop-old-cas, and chooses h->cas accordingly. It changes
 * nothing yet. Returns the text that tells the operator what to do next. */
const char *host_change_cas(struct host *h);
/* Tells the cluster of that choice. */
void host_note_cas(struct host *h);

/* --- former_hosts.c --- */

/* Carries out --erased. */
void host_confirm_erased(struct host *h);
/* Tell the cluster what a join as `self` means for the keys, before the record changes. */
void host_note_join(struct host *h, const struct target *cluster, const struct known_member *self,
                    bool keeps_data);
/* The notes for the members that a restore leaves behind with h->cas, as whole names of roles. */
const char *const *host_holder_notes(struct host *h, const struct old_member *old);

/* --- founding.c --- */

/* The invitation of `pintle invite --new`. */
struct host_record founding_invite(struct host *h);
/* For a join that has locked the host and chosen its CAs. If the invitation was made before its
 * cluster, this waits until that exists. Returns true if it has founded the cluster or started the
 * member itself, and false if the join has to go on. */
bool founding_run(struct host *h, const struct host_record *invitation);

/* --- up.c --- */

/* What `up` does with a locked host. A new cluster gets the CAs of `invitation`, which may be NULL. */
void up_found_or_start(struct host *h, const struct host_record *invitation, bool changes_cas);
bool host_has_backups(struct host *h);
/* Update the member's peer URL in the cluster's member list, if it differs from this host's. */
void host_announce_address(struct host *h, const struct target *cluster, uint64_t member_id);

/* --- restore.c --- */

/* Delete the marker of an unfinished restore (restore.c). This is called once the member starts, so
 * that the same command then counts as a new restore. */
void host_forget_restore(struct host *h);
/* Whether the record shows that a member which was just restored serves, although it gives the
 * operator's credentials no status. If so, it prints that. */
bool host_restored_refuses_admin(struct host *h, const char *url);

/* --- the commands --- */

void up_run(struct host *h);
void up_adopt_run(struct host *h);
void up_join_run(struct host *h);
void up_invite_run(struct host *h);
void up_restore_run(struct host *h);
void up_recover_run(struct host *h);

#endif
