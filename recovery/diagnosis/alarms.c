/* alarms.c - see alarms.h. */
#include "recovery/diagnosis/alarms.h"

#include <inttypes.h>
#include <math.h>

#include "base/size.h"
#include "raft/member/quota_size.h"

#define HISTORY_QUOTA_SHARE 0.25 /* no compaction is needed below this share of the quota */
#define USUAL_QUOTA_BYTES 0x1p31 /* stands in where there is no quota */
#define COMPACTION_AGE_MAX_S 86400
#define SAVED_BYTES_MIN 65536 /* if compression saves less, a plain member is no fault */
#define COUNT_DRIFT                                                                                \
    0.2 /* a count is out of date if the keys or the size have changed by this share */
#define DEFRAG "defrag --command-timeout 1h"

/* What brings a store below QUOTA_WARNING of its quota, in the order of the cost. */
enum cure { CURE_NONE, CURE_DEFRAG, CURE_COMPACTION, CURE_QUOTA };

/* The share of old revisions among the records of `m`, or NAN if nobody has counted them since the
 * store was about as it is now. */
static double history_share(const struct store_view *view, const struct member_view *m)
{
    const struct metric_facts *x = m->metrics;
    const struct usage_facts *count = view->usage;
    if (x != NULL && x->compact_revision >= (double)m->status->revision) {
        return 0;
    }
    bool is_old = count == NULL ||
                  (x != NULL && (fabs(x->n_keys - count->n_keys) > COUNT_DRIFT * count->n_keys ||
                                 x->plain_bytes > (1 + COUNT_DRIFT) * count->plain_bytes));
    return is_old ? NAN : count->history_share;
}

static enum cure cure_of(const struct store_view *view, const struct member_view *m)
{
    if (m->status == NULL || m->status->quota_bytes < 0) {
        return CURE_NONE;
    }
    if (m->quota_bytes == 0) { /* its quota is unknown, so only an alarm shows that it is full */
        return view->best_informed->status->has_quota_alarm ? CURE_COMPACTION : CURE_NONE;
    }
    double room_bytes = QUOTA_WARNING * m->quota_bytes;
    if (m->used_bytes <= room_bytes) {
        return m->store_bytes <= room_bytes ? CURE_NONE : CURE_DEFRAG;
    }
    /* An unknown share makes the comparison false. */
    return m->used_bytes * (1 - history_share(view, m)) > room_bytes ? CURE_QUOTA : CURE_COMPACTION;
}

static double fullness_of(const struct member_view *m)
{
    return m->quota_bytes > 0 ? fmax(m->store_bytes, m->used_bytes) / m->quota_bytes : 0;
}

/* The member that needs the costliest cure, and among those the fullest. NULL: all have room. */
static const struct member_view *find_fullest(const struct store_view *view)
{
    const struct member_view *fullest = NULL;
    enum cure worst = CURE_NONE;
    EACH_MEMBER (m, view) {
        enum cure cure = cure_of(view, m);
        if (cure > worst ||
            (fullest != NULL && cure == worst && fullness_of(m) > fullness_of(fullest))) {
            fullest = m;
            worst = cure;
        }
    }
    return fullest;
}

/* What keeps old revisions from filling the store of `m` again. */
static const char *history_advice(struct judge *j, const struct member_view *m)
{
    double follows_quota = m->metrics != NULL ? m->metrics->compacts_near_quota : NAN;
    if (follows_quota > 0) {
        return "History is already compacted early, down to five minutes.";
    }
    if (follows_quota == 0 && judge_is_made_by_up(j) && !judge_has_unadopted(j)) {
        return "To compact them in time from now on, run `sudo pintle up "
               "--auto-compaction-retention auto` on each host.";
    }
    return "To compact them in time from now on, give each member a short "
           "--auto-compaction-retention.";
}

/* In this and the next functions, `disarm` is the command that ends the alarm, or NULL without
 * one. */
static void add_compaction(struct judge *j, struct store_finding *f, const struct member_view *m,
                           const char *disarm)
{
    double share = history_share(j->view, m);
    f->fix =
        isnan(share)
            ? TEXT("If live keys fill it, delete some, or raise --quota-backend-bytes. "
                   "Otherwise discard the old revisions. %s",
                   history_advice(j, m))
            : TEXT("Old revisions take %.0f%% of the data. %s", 100 * share, history_advice(j, m));
    judge_add_step(j, f, NEEDS_QUORUM,
                   "These commands save a snapshot in the current directory, and then discard all "
                   "old revisions:",
                   STRINGS(judge_ctl(j, "snapshot save before-compaction-$(date +%s).db"),
                           judge_ctl(j, TEXT("compaction --physical --command-timeout 10m %" PRId64,
                                             j->view->best_informed->status->revision)),
                           judge_ctl_each(j, DEFRAG, true), disarm));
}

/* Adds the fix for a member whose quota is only smaller than another member's, if it can restart. */
static bool add_equal_quota(struct judge *j, struct store_finding *f, const struct member_view *m,
                            const char *disarm)
{
    double largest_bytes = 0;
    EACH_MEMBER (other, j->view) {
        largest_bytes = fmax(largest_bytes, other->quota_bytes);
    }
    j->member = m;
    bool helps = m->quota_bytes > 0 && m->used_bytes <= QUOTA_WARNING * largest_bytes &&
                 judge_obstacle(j, NEEDS_SPARE_VOTER) == NULL;
    if (helps) {
        f->fix = TEXT("Another member has a quota of %s.", SIZE_TEXT(fmin(largest_bytes, 0x1p62)));
        judge_add_setting(j, f, TEXT("To give %s the same", m->name), "quota-backend-bytes",
                          TEXT("%.0f", largest_bytes), disarm);
    }
    j->member = NULL;
    return helps;
}

static void add_larger_quota(struct judge *j, struct store_finding *f, const struct member_view *m,
                             const char *disarm)
{
    const char *usage = judge_ctl(j, "usage");
    const char *obstacle = judge_obstacle(j, NEEDS_SPARE_VOTER);
    f->fix = "Live keys fill it, so a compaction would free too little.";
    if (obstacle != NULL) {
        judge_add_step(j, f, NEEDS_NOTHING,
                       TEXT("A larger quota needs restarts. %s Or delete keys that you do not "
                            "need, and follow the fix that then appears. This lists the largest:",
                            obstacle),
                       STRINGS(usage));
        return;
    }
    f->fix =
        TEXT("%s Delete keys that you do not need (see `%s`), or raise the quota.", f->fix, usage);
    int64_t quota_bytes = quota_needed_bytes((int64_t)fmin(1.5 * m->used_bytes, 0x1p61));
    judge_add_setting(j, f, TEXT("To raise it to %s", SIZE_TEXT(quota_bytes)),
                      "quota-backend-bytes", TEXT("%" PRId64, quota_bytes), disarm);
}

/* `fullest` is NULL if all members that answer have room. */
static void add_cure(struct judge *j, struct store_finding *f, const struct member_view *fullest,
                     const char *disarm)
{
    enum cure cure = fullest != NULL ? cure_of(j->view, fullest) : CURE_NONE;
    if (cure == CURE_NONE) {
        judge_add_step(j, f, NEEDS_QUORUM, "Only the alarm has stayed, so run:", STRINGS(disarm));
    } else if (cure == CURE_DEFRAG) {
        judge_add_step(j, f, disarm != NULL ? NEEDS_QUORUM : NEEDS_NOTHING,
                       "Free pages fill the file. This returns them, and keeps all revisions:",
                       STRINGS(judge_ctl_each(j, DEFRAG, true), disarm));
    } else if (!add_equal_quota(j, f, fullest, disarm)) {
        (cure == CURE_COMPACTION ? add_compaction : add_larger_quota)(j, f, fullest, disarm);
    }
}

static const char *quota_alarm_title(struct judge *j, uint64_t id,
                                     const struct member_view *fullest)
{
    const struct member_view *raiser = NULL;
    EACH_MEMBER (m, j->view) {
        raiser = m->id == id ? m : raiser;
    }
    if (fullest == NULL) {
        return raiser != NULL ? TEXT("%s had reached its quota", raiser->name)
               : id != 0 && j->view->facts->n_members > 0
                   ? TEXT("the removed member %" PRIx64 " had reached its quota", id)
                   : "the store had reached its quota";
    }
    const struct member_view *m =
        raiser != NULL && cure_of(j->view, raiser) != CURE_NONE ? raiser : fullest;
    return TEXT("%s has reached its quota%s", m->name,
                m->quota_bytes > 0 ? TEXT(" of %s", SIZE_TEXT(fmin(m->quota_bytes, 0x1p62))) : "");
}

static void check_quota(struct judge *j, const struct status_facts *status)
{
    const struct member_view *fullest = find_fullest(j->view);
    if (status->has_quota_alarm) {
        const char *unheard = judge_unheard(j);
        const char *detail = fullest != NULL ? "Puts fail." : "Puts fail, although there is room.";
        if (unheard != NULL) {
            detail =
                TEXT("%s The alarm may return with %s, whose size is unknown.", detail, unheard);
        }
        add_cure(j,
                 FAULT("quota-reached", STORE_BAD,
                       TEXT("Alarm NOSPACE: %s", quota_alarm_title(j, status->quota_id, fullest)),
                       detail, ""),
                 fullest, judge_ctl(j, "alarm disarm"));
    } else if (fullest != NULL) {
        add_cure(j,
                 FAULT("quota-near", STORE_WARN,
                       TEXT("%s has used %.0f%% of its quota", fullest->name,
                            100 * fullness_of(fullest)),
                       "At the quota, puts fail.", ""),
                 fullest, NULL);
    }
}

/* The alarm protects clients from a member with wrong data. So the fix does not disarm it while a
 * member that nobody has compared can return. */
static void report_corrupt(struct judge *j, uint64_t id)
{
    const char *name = "the members";
    EACH_MEMBER (m, j->view) {
        name = m->id == id ? m->name : name;
    }
    struct store_finding *f = FAULT(
        "corrupt", STORE_BAD, TEXT("Alarm CORRUPT: the data of %s differs", name), "Writes fail.",
        "Find out whose data is right (\"Divergence\" in docs/self-healing.md), and replace "
        "the other members.",
        STRINGS(judge_ctl_each(j, "endpoint hashkv", false)));
    const char *unheard = judge_unheard(j);
    if (unheard != NULL) {
        judge_add_step(j, f, NEEDS_NOTHING,
                       TEXT("The alarm has to stay until you have compared or removed %s too. This "
                            "compares the others:",
                            unheard),
                       NULL);
    } else {
        judge_add_step(j, f, NEEDS_QUORUM,
                       "Disarm the alarm only when the first command shows one hash:",
                       STRINGS(judge_ctl(j, "alarm disarm")));
    }
}

/* `status` is that of the leader, or else of the most up-to-date member, because one that lags may
 * still list an alarm that has ended. */
void alarms_check(struct judge *j, const struct status_facts *status)
{
    if (status->has_corrupt_alarm) {
        report_corrupt(j, status->corrupt_id);
    }
    if (status->has_disks_alarm) {
        const char *unheard = judge_unheard(j);
        FAULT("disks-full", STORE_BAD, "Alarm NOSPACE: too many disks are full", "Puts fail.",
              TEXT("Free space on the disks of the members%s. The alarm clears itself when a "
                   "quorum has room.",
                   unheard != NULL ? TEXT(", or bring back %s", unheard) : ""));
    }
    check_quota(j, status);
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
        struct store_finding *f =
            FAULT("no-compaction", STORE_WARN, "The store grows without compaction",
                  TEXT("It keeps %.0f revisions of %.0f keys.%s", n_revisions, x->n_keys,
                       tells_setting ? "" : " This fault stays until the next compaction."),
                  "Limit the age of the history, which needs restarts.");
        bool takes_auto =
            judge_is_made_by_up(j) && !judge_has_unadopted(j) && !isnan(x->compacts_near_quota);
        judge_add_setting(j, f, "To keep eight hours", "auto-compaction-retention",
                          takes_auto ? "auto" : "8h", NULL);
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
            struct store_finding *f =
                FAULT("uncompressed", STORE_WARN,
                      TEXT("%s has a plain store among compressed ones", m->name),
                      TEXT("It will reach its quota long before %s, and then stop all writes.",
                           other->name),
                      "Its values need compression too, which takes a restart.");
            if (isnan(own->plain_bytes)) {
                judge_add_step(j, f, NEEDS_SPARE_VOTER,
                               "Upgrade it to Pintle 0.7 or later, with --compress-values.", NULL);
            } else {
                judge_add_setting(j, f, "To convert them", "compress-values", "true",
                                  judge_ctl_at(j, STRINGS(m->address), DEFRAG));
            }
            return;
        }
    }
}
