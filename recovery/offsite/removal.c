/* removal.c - lists the whole history, and removes what has expired.
 *
 * It needs no upload, and goes on past objects that cannot be removed. Whatever is left when the
 * listing has grown old waits for the next one.
 */
#include "recovery/offsite/uploader_internal.h"

#define FAILURES_MAX 32u        /* in a row, for one kind of object; then all are taken to fail */
#define UNFINISHED_AGE_S 86400u /* an upload of this age belongs to a process that was killed */

struct removal {
    struct job *job;
    struct offsite_history history;
    uint64_t until_ms;
    uint64_t pieces_before;
    unsigned n_failed; /* in a row */
    enum err e;        /* the first failure, whose text is in `ec` */
    struct err_ctx *ec;
};

static bool is_late(const struct removal *r)
{
    return uploader_now_ms(r->job->u) >= r->until_ms;
}

/* ERR_END: stop. */
static enum err remove_object(struct removal *r, const char *name)
{
    if (is_late(r) || r->n_failed == FAILURES_MAX) {
        return ERR_END;
    }
    enum err e = s3_delete(r->job->s3, name, r->e == OK ? r->ec : NULL);
    r->n_failed = e == OK ? 0 : r->n_failed + 1;
    if (r->e == OK) {
        r->e = e;
    }
    return OK;
}

/* A full bucket takes no new policy, so one that keeps more goes without waiting for it. */
static void remove_policies(struct removal *r, const struct policies *policies, bool is_stated)
{
    struct uploader *u = r->job->u;
    struct policy own = u->settings.policy;
    own.member = uploader_position(u).member;
    for (const struct policy *p = policies->list; p < policies->list + policies->n; p++) {
        bool is_outdated = p->member == own.member
                               ? !policy_eq(p, &own) && (is_stated || policy_exceeds(p, &own))
                               : !u->system.has_member(u->system.arg, p->member);
        if (is_outdated) {
            (void)remove_object(r, policy_name_of(r->history, p).text);
        }
    }
}

/* Newest first, or an interruption would make another snapshot the first of its day. */
static void remove_snapshots(struct removal *r, const struct inventory *expired)
{
    r->n_failed = 0;
    for (size_t i = expired->n; i-- > 0;) {
        (void)remove_object(r, offsite_name_of(&expired->objects[i]).text);
    }
}

static enum err remove_piece(void *removal, const struct s3_object *listed, struct err_ctx *ec)
{
    (void)ec;
    struct removal *r = removal;
    struct offsite_object piece;
    bool goes = offsite_name_parse(listed->name, &piece) && piece.index < r->pieces_before;
    return goes ? remove_object(r, listed->name) : OK;
}

static void remove_pieces(struct removal *r)
{
    struct offsite_name folder = offsite_folder(r->history, OFFSITE_PIECE);
    const struct s3_listing request = {.prefix = folder.text, .each = remove_piece, .arg = r};
    struct err_ctx ec = {{0}};
    r->n_failed = 0;
    enum err e = s3_list(r->job->s3, &request, &ec);
    if (r->e == OK && e != OK && e != ERR_END) {
        r->e = e;
        *r->ec = ec;
    }
}

/* Not every server can list them, so a failure is no fault. */
static void drop_unfinished(struct job *job, struct offsite_history history)
{
    struct uploader *u = job->u;
    if (u->swept_ms != 0 && (uploader_now_ms(u) - u->swept_ms) / 1000 < UNFINISHED_AGE_S) {
        return;
    }
    u->swept_ms = uploader_now_ms(u);
    struct offsite_name folder = offsite_history_text(history);
    offsite_name_add(&folder, "/");
    struct err_ctx ec = {{0}};
    if (s3_drop_unfinished(job->s3, folder.text, UNFINISHED_AGE_S, &ec) != OK) {
        log_debug(u->config.log, "failed to drop unfinished uploads", F_STR("error", ec.text));
    }
}

enum err job_remove(struct job *job, struct err_ctx *ec)
{
    struct plan plan = job_plan(job);
    inventory_deinit(&plan.expired);
    struct listing listing = {plan.report.history, .scope = LIST_ALL};
    enum err e = plan.audits ? listing_refresh(job, &listing, ec) : ERR_END;
    if (e != OK) {
        return e;
    }
    plan = job_plan(job);
    struct removal r = {.job = job,
                        .history = listing.history,
                        .until_ms = uploader_now_ms(job->u) + plan.audit_ms,
                        .pieces_before = plan.pieces_expired_before,
                        .ec = ec};
    if (plan.report.is_known) { /* so the folder is still the one that was listed */
        remove_policies(&r, &listing.policies, !plan.states_policy);
        remove_snapshots(&r, &plan.expired);
        if (listing.oldest_piece < r.pieces_before) {
            remove_pieces(&r);
        }
        drop_unfinished(job, r.history);
    }
    inventory_deinit(&plan.expired);
    return job_note(job, ATTEMPT_REMOVE, err_wrap(ec, r.e, "remove old backups"), ec);
}
