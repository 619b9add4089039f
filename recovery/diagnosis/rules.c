/* rules.c - see rules.h. The commands assume the units and paths of the Debian packages. */
#include "recovery/diagnosis/rules.h"

#include <inttypes.h>
#include <math.h>

#include "base/shell_word.h"
#include "base/string_list.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "recovery/diagnosis/alarms.h"

#define LAG_MAX 5000 /* entries */

/* Whether a member reports that a restore has replaced the cluster that is shown. */
static bool is_replaced(const struct judge *j)
{
    bool is = false;
    EACH_MEMBER (m, j->view) {
        is |= judge_reports(m, "replaced");
    }
    return is;
}

/* Reports a member or an endpoint that belongs to another cluster. A wrong URL may lead to any
 * cluster, whose data must not be touched. So the fix moves data aside only if the member itself
 * reports that its peers are of another cluster (`admits`). Only Pintle reports that, so the
 * commands can name its unit. */
static void report_stray(struct judge *j, const char *name, bool admits, const char *other_fix)
{
    const char *title = TEXT("%s belongs to another cluster", name);
    if (judge_is_made_by_up(j) && j->member != NULL && j->member->reach == REACH_UP) {
        /* The member answers as a member of the cluster that is shown, so it is the peers that
         * contact it which are of another cluster. The usual fix would join it to its own
         * cluster. */
        FAULT("other-cluster", STORE_BAD, TEXT("Another running cluster lists %s", name), "",
              "Decide which cluster has the right data. Stop the other one's members, or join them "
              "with `ssh MEMBER sudo pintle invite | sudo pintle up --join -` on their hosts.");
        return;
    }
    if (is_replaced(j)) {
        return; /* no host can join this cluster, and the fault "replaced" has the fix */
    }
    if (judge_is_made_by_up(j) && (admits || j->member != NULL)) {
        judge_add_step(
            j,
            FAULT("other-cluster", STORE_BAD, title, "",
                  "If it holds a restore that you want to keep, join the other hosts to it."),
            NEEDS_QUORUM, "Otherwise run this on its host, and add --discard if it asks for that:",
            STRINGS(judge_join(j)));
        return;
    }
    if (!admits || judge_is_pod(j)) {
        FAULT("other-cluster", STORE_BAD, title, "",
              admits ? "Unless it holds data that you want to keep, give it a new volume "
                       "(\"Replace a volume\" in docs/chart.md)."
                     : other_fix);
        return;
    }
    judge_add_step(
        j,
        FAULT("other-cluster", STORE_BAD, title, "",
              "If it holds a restore that you want to keep, restore the other members too."),
        NEEDS_QUORUM,
        "Otherwise check that its ETCD_INITIAL_CLUSTER lists all members, and run on its host:",
        STRINGS("sudo systemctl stop pintle",
                "sudo mv /var/lib/pintle/member /var/lib/pintle/member.$(date +%s)",
                "echo ETCD_INITIAL_CLUSTER_STATE=existing | sudo tee -a /etc/default/pintle",
                "sudo systemctl start pintle"));
}

static void report_former(struct judge *j, const struct endpoint_facts *e)
{
    const char *url = ESCAPED(e->former);
    struct store_finding *f =
        FAULT("former-member", STORE_BAD,
              TEXT("A member that a restore has left behind answers at %s", url),
              e->for_metrics.failure == ASKING_UNTRUSTED
                  ? "It has other CAs, or is another program. Clients may be reaching old data."
                  : "It belongs to another cluster, so clients may be reaching old data.",
              "Stop that member, or join it to this cluster.");
    const char *role = shell_word(j->arena, TEXT("pintle/gone/%s", url));
    judge_add_step(j, f, NEEDS_QUORUM,
                   TEXT("If the address has a new use, `%s` stops the asking. To join the member, "
                        "run on its host:",
                        judge_ctl(j, TEXT("role delete %s", role))),
                   STRINGS(judge_join(j)));
}

/* Checks an endpoint that the member list does not have as any member's client URL. */
static void check_endpoint(struct judge *j, const struct endpoint_facts *e)
{
    bool is_foreign = store_view_is_foreign(j->view->facts, e);
    bool is_reported = false; /* check_reach has reported the same server under another address */
    EACH_MEMBER (m, j->view) {
        is_reported |=
            m->reach == REACH_FOREIGN && m->endpoint->status.member_id == e->status.member_id;
    }
    if (e->former != NULL && store_view_has_foreign_member(j->view->facts, e)) {
        report_former(j, e);
    } else if (is_foreign && !is_reported) {
        report_stray(j, ESCAPED(e->target), e->status.is_in_other_cluster,
                     "Remove it from --endpoints, here and in your clients.");
    } else if (e->for_status.answered_ms == 0 && !e->is_only_former) {
        UNCHECKED("endpoint", TEXT("%s gives no status", ESCAPED(e->target)),
                  ESCAPED(e->for_status.error),
                  "No member advertises it, so remove it from --endpoints.");
    }
}

/* Reports a member that was added but has never started. It may hold restored data, so the fix does
 * not ask for an empty data directory. */
static void report_unstarted(struct judge *j, const struct member_view *m, enum store_level level)
{
    const char *removal =
        j->view->leader != NULL ? judge_ctl(j, TEXT("member remove %" PRIx64, m->id)) : NULL;
    const char *fix = "Start it with all members in its ETCD_INITIAL_CLUSTER. If it has formed a "
                      "cluster of its own, first move its data directory aside.";
    if (judge_is_made_by_up(j)) {
        fix = TEXT("Finish its join, with `%s` on its host.", judge_join(j));
    }
    if (m->joining.state == JOINING_COPY_FAILS) {
        fix = m->joining.fix;
    } else if (m->joining.state == JOINING_UNREACHED) {
        fix = TEXT("%s Does it run already? %s", fix, m->joining.fix);
    } else if (j->view->is_led) {
        fix = TEXT("If it runs, it may be copying the store, which its log shows. %s", fix);
    }
    FAULT("never-joined", level, TEXT("%s has never started as a member of this cluster", m->name),
          TEXT("Its peer URL is %s.%s%s%s", m->peer_url, m->joining.text[0] != '\0' ? " " : "",
               m->joining.text,
               m->is_learner ? "" : " It counts as a voter that is down, until it has caught up."),
          TEXT("%s%s", fix, removal != NULL ? " Or remove the member:" : ""), STRINGS(removal));
}

/* Reports a member that has not published its client URL yet, or gives no status while it gets the
 * leader's store. A learner that copies is no fault. */
static void check_joining(struct judge *j, const struct member_view *m, enum store_level level)
{
    if (m->joining.state != JOINING_COPYING && m->joining.state != JOINING_REACHED) {
        report_unstarted(j, m, level);
    } else if (!m->is_learner) {
        FAULT("behind", level, TEXT("%s is still catching up", m->name),
              "It counts as a voter that is down, until it has caught up.",
              "Wait, and stop no other voter meanwhile.");
    } else if (m->joining.state == JOINING_REACHED) {
        UNCHECKED("joining", TEXT("%s runs, and does not serve yet", m->name),
                  TEXT("The leader reaches it at %s.", m->peer_url),
                  "Wait until it has caught up. If that lasts, check its log, and the MTU between "
                  "it and the leader.");
    }
}

/* A replacement needs a quorum, and is refused while the leader reaches the member. The user's TLS
 * files are in doubt only after a failed handshake, or if no member has accepted them. */
static const char *reach_advice(struct judge *j, const struct member_view *m)
{
    if (m->endpoint->for_metrics.failure == ASKING_UNTRUSTED) {
        return "It listens, but the TLS handshake fails. Check its certificate, and your --cacert, "
               "--cert and --key.";
    }
    if (!m->is_absent) {
        return "The leader is in contact with it, so check the way to its client port.";
    }
    if (j->view->best_informed == NULL && !judge_is_made_by_up(j) &&
        (str_starts(m->address, "https:") || str_starts(m->address, "unixs:"))) {
        return "Check its host, the network, and your --cacert, --cert and --key.";
    }
    if (!judge_is_made_by_up(j) || !j->view->is_led) {
        return "Check its host and the network.";
    }
    return TEXT(
        "Check its host and the network. If the host is lost, run `%s --replace --name %s` "
        "on a new one%s.",
        judge_join(j), shell_word(j->arena, m->name),
        judge_is_adopted(j) ? ", with the flags for any certificates and login that it needs" : "");
}

static void check_reach(struct judge *j, const struct member_view *m)
{
    enum store_level level = j->view->is_led ? STORE_WARN : STORE_BAD;
    const char *error = m->endpoint != NULL ? ESCAPED(m->endpoint->for_status.error) : "";
    bool answers = m->reach == REACH_UP || m->reach == REACH_FOREIGN;
    bool is_unreached = m->reach == REACH_DOWN || m->reach == REACH_SILENT;
    bool admits = (answers && m->endpoint->status.is_in_other_cluster) ||
                  (m->metrics != NULL && m->metrics->other_cluster > 0);
    if (admits || m->reach == REACH_FOREIGN) {
        report_stray(
            j, m->name, admits,
            TEXT("If %s is its address, see \"cluster ID mismatch\" in docs/troubleshooting.md.",
                 m->address));
    } else if (m->reach == REACH_UNSTARTED || (m->joining.state == JOINING_COPYING &&
                                               (is_unreached || m->reach == REACH_RUNNING))) {
        check_joining(j, m, level);
    } else if (is_unreached && j->view->is_behind_tunnel) {
        UNCHECKED("address", TEXT("%s cannot be reached from here", m->name),
                  "The cluster has a leader, but none of the URLs that it advertises answers.",
                  "Run this inside the cluster's network, or give --endpoints an address for each "
                  "member.");
    } else if (is_unreached) {
        bool is_down = m->reach == REACH_DOWN;
        FAULT("unreachable", level,
              TEXT("%s %s", m->name, is_down ? "is unreachable" : "does not answer"),
              is_down ? error : m->address,
              TEXT("%s If the member is stopped or frozen, run%s:", reach_advice(j, m),
                   judge_where(j)),
              STRINGS(judge_log(j, NULL), judge_restart(j, false)));
    } else if (m->reach == REACH_RUNNING) {
        FAULT("no-status", level, TEXT("%s runs, but gives no status", m->name), error,
              TEXT("%s For another cause, run%s:",
                   j->view->is_led
                       ? "Wait if it has just started, because it first has to catch up."
                       : "A login and the start of a member both need a quorum, so "
                         "start a majority of the voters.",
                   judge_where(j)),
              STRINGS(judge_log(j, NULL)));
    } else if (m->reach == REACH_MISPLACED) {
        FAULT("wrong-address", STORE_WARN,
              TEXT("Another member answers at the address of %s", m->name), m->address,
              TEXT("Correct its %s, or add its address to --endpoints.",
                   judge_is_made_by_up(j) ? "address with `pintle up --address`"
                                          : "--advertise-client-urls"));
    } else if (m->reach != REACH_UP) {
        UNCHECKED("status", TEXT("%s does not tell its role, alarms and repairs", m->name), error,
                  m->is_learner
                      ? "A learner takes no password, so give a client certificate, or promote it."
                      : "With authentication, give a user or a client certificate. Only etcd may "
                        "need root.");
    } else if (m->metrics == NULL) {
        UNCHECKED(
            "metrics", TEXT("%s does not tell of its disk, certificates and backups", m->name),
            ESCAPED(m->endpoint->for_metrics.error),
            "That needs /metrics on its client port, which --listen-client-http-urls removes.");
    }
}

static void check_health(struct judge *j, const struct member_view *m)
{
    if (m->n_slow_syncs == FACTS_SYNCS) {
        FAULT("slow-disk", STORE_WARN, TEXT("%s has a slow disk", m->name),
              TEXT("The last syncs of its log took %.0f ms.", 1000 * m->sync_s),
              "Move other work off that disk, or use a faster one. One fast write ends the fault.");
    }
    if (m->is_leaderless && j->view->is_led) {
        FAULT("cut-off", STORE_WARN, TEXT("%s has no contact with the leader", m->name), "",
              TEXT("Check that it and the others reach each other's peer URLs, and accept each "
                   "other's certificates. For the cause, run%s:",
                   judge_where(j)),
              STRINGS(judge_log(j, NULL)));
    } else if (m->is_learner && m->status != NULL && m->joining.state == JOINING_UNREACHED) {
        FAULT("cut-off", STORE_WARN, TEXT("%s takes no connection from the leader", m->name),
              m->joining.text, m->joining.fix);
    } else if (m->unfit != FIT && m->unfit != UNFIT_NO_LEADER && m->unfit != UNFIT_BEHIND) {
        FAULT("unhealthy", m->unfit == UNFIT_STALLED ? STORE_BAD : STORE_WARN,
              TEXT("%s is unhealthy: %s", m->name, unfit_text(m->unfit)), "",
              TEXT("It recovers when the cause is gone, so %s.", unfit_next_step(m->unfit)));
    } else if (m->unfit == UNFIT_BEHIND || m->lag > LAG_MAX) {
        FAULT("behind", STORE_WARN, TEXT("%s is behind the leader", m->name),
              m->lag > 0 ? TEXT("It has yet to apply %.0f entries.", m->lag) : "",
              "Check its disk, CPU and network, unless it is catching up.");
    }
    if (m->status != NULL && m->status->repairs[0] != '\0') {
        FAULT("repair", STORE_WARN, TEXT("%s is under repair", m->name),
              ESCAPED(m->status->repairs),
              TEXT("Most repairs end by themselves. For the next step of one that lasts, run%s:",
                   judge_where(j)),
              STRINGS(judge_log(j, "self-healing")));
    }
    if (m->status != NULL && m->status->stuck_lease != 0) {
        const char *lease = TEXT("%016" PRIx64, m->status->stuck_lease);
        struct store_finding *f = FAULT(
            "lease-stuck", STORE_BAD, TEXT("The expired lease %s stays", lease),
            TEXT("%s has no room to delete all its keys at once, so its locks stay held.", m->name),
            "Free disk space, or raise the memory limit. Or delete its keys in parts, and "
            "compact after each.");
        judge_add_step(j, f, NEEDS_QUORUM, "The log says what is lacking, and this lists the keys:",
                       STRINGS(judge_ctl(j, TEXT("lease timetolive --keys %s", lease))));
    }
}

static const char *time_text(struct judge *j, int64_t time_s)
{
    char text[TIMESTAMP_BYTES];
    (void)timestamp_format(time_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, text);
    return str_copy(j->arena, text);
}

/* Reports expiring client certificates. Each is reported once, even if its client is connected to
 * several members. */
static void check_clients(struct judge *j, const struct member_view *m)
{
    for (size_t i = 0; m->clients != NULL && i < m->clients->n; i++) {
        const struct expiring_client *c = &m->clients->expiring[i];
        const char *verdict = expiry_verdict(c->until_s, j->view->facts->wall_s);
        bool is_new = verdict != NULL;
        for (const struct member_view *other = j->view->members; other < m; other++) {
            is_new &=
                other->clients == NULL || !client_facts_has(other->clients, c->user, c->until_s);
        }
        /* The member may name it already. Its metrics may not have arrived yet. */
        for (size_t k = 0; m->metrics != NULL && k < m->metrics->n_faults; k++) {
            is_new &= !str_starts(m->metrics->faults[k].title,
                                  TEXT("The certificate of the application %s ", c->user));
        }
        if (is_new) {
            FAULT("client-certificate", STORE_WARN,
                  TEXT("The certificate of the client %s%s%s %s", ESCAPED(c->user),
                       c->user[0] != '\0' ? " at " : "", ESCAPED(c->address), verdict),
                  TEXT("It is connected to %s, and cannot connect again after %s.", m->name,
                       time_text(j, c->until_s)),
                  TEXT("Give it a new certificate%s, and let it reconnect.",
                       judge_is_made_by_up(j) && !judge_is_adopted(j)
                           ? " from `sudo pintle invite --user`"
                           : ""));
        }
    }
}

/* Shows the faults that a member of `pintle up` has found itself. One about the whole cluster comes
 * from each member, and is shown once. */
static void check_reported(struct judge *j, const struct member_view *m)
{
    for (size_t i = 0; i < m->metrics->n_faults; i++) {
        const struct reported_fault *f = &m->metrics->faults[i];
        const char *title = ESCAPED(f->title);
        const struct store_finding *same = j->first;
        while (same != NULL && !str_eq(same->title, title)) {
            same = same->next;
        }
        enum store_level level = f->is_advice     ? STORE_ADVICE
                                 : f->is_critical ? STORE_BAD
                                                  : STORE_WARN;
        if (same == NULL) {
            judge_report(j,
                         (struct store_finding){ESCAPED(f->kind), level, title, "", ESCAPED(f->fix),
                                                .member = f->is_critical ? m : NULL});
        }
    }
}

static void check_certificates(struct judge *j, const struct member_view *m)
{
    int64_t now_s = j->view->facts->wall_s;
    for (size_t i = 0; i < m->metrics->n_certificates; i++) {
        const struct certificate_facts *c = &m->metrics->certificates[i];
        if (expiry_verdict(c->until_s, now_s) == NULL) {
            continue;
        }
        struct store_finding *f = FAULT(
            "certificate", c->until_s < now_s ? STORE_BAD : STORE_WARN,
            TEXT("A certificate of %s %s", m->name, expiry_verdict(c->until_s, now_s)),
            TEXT("%s is valid until %s.", c->file[0] != '\0' ? ESCAPED(c->file) : "Its --cert-file",
                 time_text(j, c->until_s)),
            "Replace the file on its host (\"Certificate rotation\" in docs/own-certificates.md).");
        if (judge_is_made_by_up(j) && !judge_is_adopted(j)) {
            f->fix = "The member should have renewed it. Correct its clock, or what the first "
                     "command shows on its host.";
            f->commands = string_list_with(j->arena, NULL, judge_log(j, "certificate"));
            /* An expired certificate may be the very reason why the quorum is lost. */
            judge_add_step(
                j, f, f->level == STORE_BAD ? NEEDS_NOTHING : NEEDS_SPARE_VOTER,
                "A start then issues new certificates:", STRINGS(judge_restart(j, true)));
        }
    }
    /* A member that exports no certificate gauge may have no certificates, or may be etcd, which
     * lacks the gauge. Pintle always exports pintle_other_cluster, so its absence tells which. */
    if (isnan(m->metrics->other_cluster) &&
        (str_starts(m->address, "https:") || str_starts(m->peer_url, "https:"))) {
        UNCHECKED("certificates",
                  TEXT("%s does not tell when its CAs and peer files expire", m->name), "",
                  "Check them on its host.");
    }
}

/* How the settings of a member's backups are changed, which depends on what runs it. */
struct backup_means {
    const char *move, *lower_quota;
};

static struct backup_means backup_means_of(struct judge *j)
{
    if (judge_is_pod(j)) {
        return (struct backup_means){"to a larger volume (\"Change the volumes\" in docs/chart.md)",
                                     "with the chart's value env.ETCD_QUOTA_BACKEND_BYTES"};
    }
    if (judge_is_made_by_up(j)) {
        return (struct backup_means){"to another disk with `sudo pintle up --snapshot-dir DIR`",
                                     "with `sudo pintle up --quota-backend-bytes N` on each host"};
    }
    return (struct backup_means){
        "to another disk with ETCD_SNAPSHOT_DIR in /etc/default/pintle and a restart",
        "with ETCD_QUOTA_BACKEND_BYTES on each member"};
}

/* A member without a usable backup has failed to make one, so only the worse fault is reported. */
static void check_local_backups(struct judge *j, const struct member_view *m)
{
    const struct backup_means means = backup_means_of(j);
    const char *absence = local_backups_absence(j->arena, &m->backups);
    const char *shortfall = local_backups_shortfall(j->arena, &m->backups);
    if (absence != NULL) {
        struct store_finding *f =
            FAULT("no-backup", STORE_WARN, TEXT("%s %s", m->name, absence),
                  "It has tried to make one, and tries again twice a minute.",
                  TEXT("Give it room and the right to write there, or move the backups %s. The "
                       "first command shows the cause%s.",
                       means.move, judge_where(j)),
                  STRINGS(judge_log(j, "backup")));
        judge_add_step(j, f, NEEDS_SPARE_VOTER,
                       "The second lets it see a new mount:", STRINGS(judge_restart(j, true)));
    } else if (m->metrics->backup_fails) {
        FAULT("backup-fails", STORE_WARN, TEXT("Backups fail on %s", m->name), "",
              TEXT("%s For the cause, run%s:",
                   m->is_leaderless ? "A backup needs a leader, so mend that first."
                                    : "Check that --snapshot-dir is writable and has room.",
                   judge_where(j)),
              STRINGS(judge_log(j, "backup")));
    }
    if (shortfall != NULL) {
        struct store_finding *f =
            FAULT("backup-space", STORE_WARN, TEXT("%s %s", m->name, shortfall),
                  "Its backups cannot reach back as far as the retention says.",
                  TEXT("Either %s.", local_backups_ways_out(j->arena, &m->backups, means.move,
                                                            means.lower_quota)));
        judge_add_step(j, f, NEEDS_SPARE_VOTER, "A new setting needs a restart.", NULL);
    }
}

static void check_backups(struct judge *j, const struct member_view *m)
{
    static const char choose[] = "Give each member --snapshot-recipients, or allow plain backups "
                                 "with --snapshot-unencrypted. "
                                 "The chart's values are backup.recipients and backup.unencrypted.";
    static const char *const texts[][2] = {
        {"cannot list the bucket", "Check --snapshot-url, the access keys and the network."},
        {"cannot upload: it has no key to encrypt with", choose},
        {"cannot upload: the bucket is full", "Raise its quota, or lower the retention."},
        {"cannot upload to the bucket", "Check that the access keys may write."},
        {"cannot remove expired backups", "Check that the access keys may delete."},
    };
    _Static_assert(ARRAY_LEN(texts) == BUCKET_UNENCRYPTED,
                   "a row for each failure, in their order");
    check_local_backups(j, m);
    if (m->bucket_fault == BUCKET_UNENCRYPTED) {
        FAULT("bucket-unencrypted", STORE_WARN, TEXT("%s uploads backups in the clear", m->name),
              "Whoever can read the bucket can read every value.", choose);
    } else if (m->bucket_fault != BUCKET_NO_FAULT) {
        FAULT("bucket-fails", STORE_WARN, TEXT("%s %s", m->name, texts[m->bucket_fault][0]), "",
              texts[m->bucket_fault][1], STRINGS(judge_log(j, "bucket")));
    }
}

static void check_bucket(struct judge *j, const struct bucket_verdict *b)
{
    const char *fix =
        TEXT("Check the bucket, its access keys and --snapshot-dir. For the cause, run%s:",
             judge_where(j));
    const char *const *log = STRINGS(judge_log(j, "bucket"));
    if (b->is_unknown) {
        FAULT("bucket-unknown", STORE_WARN, "No member knows what the bucket holds", "", fix, log);
    }
    if (b->lags) {
        FAULT("bucket-lags", STORE_WARN,
              TEXT("Writes of the last %.0f min %s in the bucket", b->lag_s / 60,
                   b->is_listed ? "are not" : "have not been seen"),
              "", fix, log);
    }
    if (b->lacks_snapshot) {
        FAULT("bucket-backup-missed", STORE_WARN, "A scheduled backup has not reached the bucket",
              "", fix, log);
    }
    if (b->shown != NULL && b->shown->n_holes > 0) {
        FAULT("bucket-holes", STORE_WARN, "The log in the bucket has holes",
              "Some earlier moments cannot be restored.",
              "See that nothing else removes objects. The fault ends when the holes leave the "
              "retention, and `pintleutl snapshot list URL` shows what is left.");
    }
}

static void check_adoption(struct judge *j, const struct member_view *m)
{
    if (judge_awaits_adoption(j, m)) {
        const char *title = TEXT("%s %s", m->name,
                                 m->metrics->is_pintle ? "is not adopted yet" : "still runs etcd");
        judge_add_step(j,
                       judge_report(j, (struct store_finding){"adoption", STORE_ADVICE, title, "",
                                                              "", .member = m}),
                       NEEDS_SPARE_VOTER,
                       "To see the plan, run on its host, with an administrator's flags:",
                       STRINGS("sudo pintle up --adopt"));
    }
}

/* One open member exposes the whole store, so each port is reported once. */
static void check_open_ports(struct judge *j)
{
    bool client_is_open = false;
    bool peer_is_open = false;
    EACH_MEMBER (m, j->view) {
        client_is_open |= m->metrics != NULL && m->metrics->client_port_open > 0;
        peer_is_open |= m->metrics != NULL && m->metrics->peer_port_open > 0;
    }
    if (client_is_open) {
        FAULT(
            "client-port-open", STORE_WARN, "The client port is open to every pod",
            "It asks for no login, so any pod can read and change every key.",
            "Name the clients' namespaces in the chart's value networkPolicy.clientNamespaces, or "
            "add a password (\"Close an open store\" in docs/chart.md).");
    }
    if (peer_is_open) {
        FAULT("peer-port-open", STORE_WARN, "The peer port is open to every pod",
              "It asks for no certificate, so any pod can act as a member.",
              "Set the chart's value networkPolicy.enabled to true (\"Close an open store\" in "
              "docs/chart.md).");
    }
}

static void report_leaderless(struct judge *j)
{
    const char *const *absent = NULL;
    EACH_MEMBER (m, j->view) {
        if (!m->is_learner && m->is_absent) {
            absent = string_list_with(j->arena, absent, m->name);
        }
    }
    const char *last_resort =
        judge_is_pod(j) ? "follow \"Recover from the loss of most volumes\" in docs/chart.md"
        : judge_is_made_by_up(j)
            ? TEXT("run `sudo pintle recover` on a%s survivor, which first prints a plan",
                   judge_is_adopted(j) ? "n adopted" : "")
            : "stop a survivor, and run `sudo pintleutl recover /var/lib/pintle` "
              "there (\"Recover a lost quorum\" in docs/by-hand.md)";
    const struct store_view *v = j->view;
    size_t n = v->n_answering_voters;
    const char *title = !v->is_quorum_lost ? "The cluster has no leader"
                        : n == 0           ? "The quorum is lost: no voter answers"
                                 : TEXT("The quorum is lost: %zu of %zu voters answer%s", n,
                                        v->n_voters, n == 1 ? "s" : "");
    const char *advice =
        v->n_voters > 0 && absent == NULL
            ? "Check that the voters reach each other's peer URLs, and accept each other's "
              "certificates."
            : "Start the voters that are down, and check that all reach each other's peer URLs.";
    FAULT("no-leader", STORE_BAD, title,
          TEXT("Writes and linearizable reads fail until %s.%s",
               v->is_quorum_lost ? "a majority of the voters is back" : "one is elected",
               absent != NULL ? TEXT(" It waits for %s.", str_join(j->arena, absent, ", ")) : ""),
          TEXT("%s A voter counts only if it has its data. If a majority is lost for good, %s.%s",
               advice, last_resort,
               v->best_informed != NULL && v->best_informed->is_learner ? " A learner will do."
                                                                        : ""));
}

/* How much the cluster loses with a member. */
static int worth_of(const struct store_view *view, const struct member_view *m)
{
    return m->is_absent ? 0 : m->is_learner ? 1 : m != view->leader ? 2 : 3;
}

/* Reports members that share a name, at the first of them. The members are sorted by name. The fix
 * changes the one that the cluster misses least. */
static void check_name(struct judge *j, const struct member_view *first)
{
    const struct store_view *v = j->view;
    const struct member_view *least = first;
    const char *const *all = NULL;
    for (const struct member_view *m = first;
         m < v->members + v->n_members && str_eq(m->name, first->name); m++) {
        least = worth_of(v, m) <= worth_of(v, least) ? m : least;
        all = string_list_with(j->arena, all, TEXT("%" PRIx64 " at %s", m->id, m->peer_url));
    }
    size_t n = string_list_count(all);
    if (n < 2 || v->facts->n_members == 0 ||
        (first > v->members && str_eq(first[-1].name, first->name))) {
        return;
    }
    j->member = least;
    struct store_finding *f =
        FAULT("same-name", STORE_WARN, TEXT("%zu members are named %s", n, first->name),
              TEXT("They are %s. No command takes that name.", str_join(j->arena, all, " and ")),
              TEXT("Give the one at %s another name.", least->peer_url));
    if (judge_is_made_by_up(j)) {
        judge_add_step(
            j, f, NEEDS_SPARE_VOTER,
            TEXT("Remove it with this command, and then run `%s --name NAME` on its host:",
                 judge_join(j)),
            STRINGS(judge_ctl(j, TEXT("member remove %" PRIx64, least->id))));
    } else {
        judge_add_step(j, f, NEEDS_SPARE_VOTER, "Restart it with another --name.", NULL);
    }
}

const struct store_finding *store_findings_of(struct arena *a, const struct store_view *view)
{
    struct judge *j = &(struct judge){.arena = a, .view = view};
    if (view->is_leaderless) {
        report_leaderless(j);
    }
    EACH_MEMBER (m, view) { /* among findings of one level, a member that is down comes first */
        j->member = m;
        check_reach(j, m);
    }
    j->member = NULL;
    if (view->best_informed != NULL) {
        alarms_check(j, view->best_informed->status);
    }
    if (view->leader != NULL && view->leader->metrics != NULL) {
        alarms_check_compaction(j, view->leader);
    }
    EACH_MEMBER (m, view) {
        j->member = NULL; /* a client's fault says nothing of the member's health */
        check_clients(j, m);
        j->member = m;
        check_health(j, m);
        if (m->metrics != NULL) {
            check_reported(j, m);
            check_certificates(j, m);
            alarms_check_compression(j, m);
            check_backups(j, m);
            check_adoption(j, m);
        }
        check_name(j, m);
    }
    j->member = NULL;
    check_open_ports(j);
    check_bucket(j, &view->bucket);
    for (size_t i = 0; view->facts->n_members > 0 && i < view->facts->n_endpoints; i++) {
        if (view->facts->endpoints[i].advertised[0] == '\0') {
            check_endpoint(j, &view->facts->endpoints[i]);
        }
    }
    if (view->facts->n_members == 0 && view->best_informed != NULL) {
        UNCHECKED("members", "No endpoint lists the members, so only the given ones are shown",
                  ESCAPED(view->best_informed->endpoint->for_list.error),
                  view->best_informed->is_learner
                      ? "A learner does not list them, so add the voters to --endpoints."
                      : "Give --endpoints the address of each member, and not that of a proxy.");
    }
    return j->first;
}
