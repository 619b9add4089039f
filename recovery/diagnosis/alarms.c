/* alarms.c - see alarms.h. */
#include "recovery/diagnosis/alarms.h"

#include <inttypes.h>
#include <math.h>

#include "base/size.h"

#define QUOTA_WARNING 0.8
#define HISTORY_QUOTA_SHARE 0.25 /* no compaction is needed below this share of the quota */
#define USUAL_QUOTA_BYTES 0x1p31 /* stands in where there is no quota */
#define COMPACTION_AGE_MAX_S 86400
#define SAVED_BYTES_MIN 65536 /* if compression saves less, a plain member is no fault */
#define DEFRAG "defrag --cluster --command-timeout 1h"

/* What keeps the store of `m` from filling again. `m` may be NULL, and its metrics unknown. */
static const char *history_advice(struct judge *j, const struct member_view *m)
{
    const struct metric_facts *x = m != NULL ? m->metrics : NULL;
    if (x != NULL && x->compacts_near_quota > 0) {
        return "History is already compacted early, down to five minutes.";
    }
    if (x != NULL && x->compacts_near_quota == 0 && judge_is_made_by_up(j)) {
        return "If old revisions fill it, run `sudo pintle up --auto-compaction-retention auto` on "
               "each host, which compacts them in time.";
    }
    return "If old revisions fill it, give each member a short --auto-compaction-retention.";
}

/* Reports the quota's alarm. Discarding history (`commands`) cures nothing if the member that has
 * raised the alarm is gone, or only has a smaller quota than another one. */
static void report_quota_alarm(struct judge *j, uint64_t id, const char *fix,
                               const char *const *commands)
{
    const struct member_view *full = NULL;
    double largest_bytes = 0;
    EACH_MEMBER (m, j->view) {
        full = m->id == id ? m : full;
        largest_bytes = fmax(largest_bytes, m->quota_bytes);
    }
    const char *const *disarm = STRINGS(judge_ctl(j, "alarm disarm"));
    const char *title = "the store has reached its quota";
    if (full != NULL) {
        title = TEXT("%s has reached its quota%s", full->name,
                     full->quota_bytes > 0 ? TEXT(" of %s", SIZE_TEXT((int64_t)full->quota_bytes))
                                           : "");
    } else if (id != 0 && j->view->facts->n_members > 0) {
        title = TEXT("the removed member %" PRIx64 " had reached its quota", id);
        fix = "Its alarm has stayed, so run:";
        commands = disarm;
    }
    if (full != NULL && full->quota_bytes > 0 && full->quota_bytes < largest_bytes) {
        fix = TEXT("Another member has a quota of %.0f bytes. Give %s the same%s, and then run:",
                   largest_bytes, full->name,
                   judge_is_made_by_up(j) ? " with `sudo pintle up --quota-backend-bytes`"
                                          : " with --quota-backend-bytes");
        commands = disarm;
    }
    FAULT("quota-reached", STORE_BAD, TEXT("Alarm NOSPACE: %s", title), "Puts fail.", fix,
          commands);
}

/* `status` is that of the leader, or else of the most up-to-date member, because one that lags may
 * still list an alarm that has ended. */
void alarms_check(struct judge *j, const struct status_facts *status)
{
    const char *corrupt = "the members";
    const struct member_view *fullest = NULL;
    double share = QUOTA_WARNING;
    EACH_MEMBER (m, j->view) {
        corrupt = m->id == status->corrupt_id ? m->name : corrupt;
        if (m->status != NULL && m->quota_bytes > 0 &&
            (double)m->status->size_bytes > share * m->quota_bytes) {
            share = (double)m->status->size_bytes / m->quota_bytes;
            fullest = m;
        }
    }
    if (status->has_corrupt_alarm) {
        FAULT("corrupt", STORE_BAD, TEXT("Alarm CORRUPT: the data of %s differs", corrupt),
              "Writes fail.",
              "Find out whose data is right (\"Divergence\" in docs/self-healing.md), and replace "
              "the other members. Disarm the alarm only when the first command shows one hash:",
              STRINGS(judge_ctl(j, "endpoint hashkv --cluster"), judge_ctl(j, "alarm disarm")));
    }
    if (status->has_disks_alarm) {
        FAULT("disks-full", STORE_BAD, "Alarm NOSPACE: too many disks are full", "Puts fail.",
              "Free space on the disks of the members. The alarm then clears itself.");
    }
    const char *fix =
        TEXT("Raise --quota-backend-bytes, or delete keys that you do not need (see `pintlectl "
             "usage`). %s These commands discard all old revisions, so first save a snapshot:",
             history_advice(j, fullest != NULL ? fullest : j->view->leader));
    const char *compaction = judge_ctl(
        j, TEXT("compaction --physical --command-timeout 10m %" PRId64, status->revision));
    if (status->has_quota_alarm) {
        report_quota_alarm(j, status->quota_id, fix,
                           STRINGS(compaction, judge_ctl(j, DEFRAG), judge_ctl(j, "alarm disarm")));
    } else if (fullest != NULL) {
        FAULT("quota-near", STORE_WARN,
              TEXT("%s has used %.0f%% of its quota", fullest->name, 100 * share),
              "At the quota, puts fail.", fix, STRINGS(compaction, judge_ctl(j, DEFRAG)));
    }
}

/* Reports a store that grows without compaction. Clients such as Kubernetes compact by themselves,
 * so it is no fault in itself that auto-compaction is off. Each revision has stored at least one
 * version of a key. So with twice as many revisions as keys, at least half of the versions are
 * old. */
void alarms_check_compaction(struct judge *j, const struct member_view *leader)
{
    const struct metric_facts *x = leader->metrics;
    double quota_bytes = leader->quota_bytes > 0 ? leader->quota_bytes : USUAL_QUOTA_BYTES;
    double n_revisions = (double)leader->status->revision - fmax(x->compact_revision, 0);
    double age_s = (double)j->view->facts->wall_s - fmax(x->compacted_s, x->started_s);
    bool is_overdue = age_s > COMPACTION_AGE_MAX_S; /* false if the age is unknown, and so NAN */
    bool compacts = x->auto_compacts > 0 || (x->compact_revision > 0 && !is_overdue);
    if (!compacts && n_revisions > 2 * x->n_keys &&
        x->used_bytes > HISTORY_QUOTA_SHARE * quota_bytes) {
        bool tells_setting = !isnan(x->auto_compacts);
        FAULT("no-compaction", STORE_WARN, "The store grows without compaction",
              TEXT("It keeps %.0f revisions of %.0f keys.%s", n_revisions, x->n_keys,
                   tells_setting ? "" : " This fault stays until the next compaction."),
              "Limit the age of the history. While all members are up, run on one after the other:",
              judge_is_made_by_up(j)
                  ? STRINGS("sudo pintle up --auto-compaction-retention auto")
                  : STRINGS(SETTING("ETCD_AUTO_COMPACTION_RETENTION=8h"), SERVICE("restart")));
    }
}

/* Reports a member whose store is plain while another member's is compressed. The stores' sizes
 * decide and not the flag, because a member that was given the flag later keeps its older values
 * plain. The other member must report real savings, since its store may also be smaller just
 * because it has committed less. */
void alarms_check_compression(struct judge *j, const struct member_view *m)
{
    const struct metric_facts *own = m->metrics;
    EACH_MEMBER (other, j->view) {
        double used = other->metrics != NULL ? other->metrics->used_bytes : NAN;
        double saved = other->metrics != NULL ? other->metrics->plain_bytes - used : NAN;
        if (saved >= fmax(SAVED_BYTES_MIN, used / 4) && own->used_bytes > used + saved / 2 &&
            fmax(own->plain_bytes - own->used_bytes, 0) < saved / 2) {
            FAULT("uncompressed", STORE_WARN,
                  TEXT("%s has a plain store among compressed ones", m->name),
                  TEXT("It will reach its quota long before %s, and then stop all writes.",
                       other->name),
                  isnan(own->plain_bytes) ? "Upgrade it to Pintle 0.7 or later. While all members "
                                            "are up, run on its host:"
                                          : "While all members are up, run on its host:",
                  judge_is_made_by_up(j)
                      ? STRINGS("sudo pintle up --compress-values", judge_ctl(j, DEFRAG))
                      : STRINGS("echo ETCD_COMPRESS_VALUES=true | sudo tee -a /etc/default/pintle",
                                "sudo systemctl restart pintle", judge_ctl(j, DEFRAG)));
            return;
        }
    }
}
