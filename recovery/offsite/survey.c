/* survey.c - chooses the folder for the member's uploads, and publishes its policy there.
 *
 * A history can have several folders, its branches (object.h). The latest branch that fits the
 * store is chosen, and recorded in a file beside the store. The recorded branch, or the only one,
 * fits unless it is shown to be foreign (listing.c). Any other needs proof: its last entry must be
 * the store's. If none fits, a new branch is begun. A member never returns to an earlier branch, so
 * members that have chosen differently end up in one folder again.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "recovery/offsite/chain.h"
#include "recovery/offsite/uploader_internal.h"

#define FOLDER_FILE "BACKUP-FOLDER"
/* If no branch fits but one may yet be proven, the member waits for the interval of a peer's next
 * piece and this much more. Then it begins a new branch. */
#define PROOF_WAIT_MS 10000u

struct survey {
    struct job *job;
    struct offsite_history own; /* the recorded branch, or else the first one in the bucket */
    bool is_recorded, has_left;
    struct listing best, next;
    bool has_best, has_unproven;
    uint32_t last_branch;
};

/* --- the file that records the chosen folder --- */

/* ERR_NOT_FOUND if there is no record, or if it is damaged. */
static enum err read_folder(const struct uploader *u, struct offsite_history *out,
                            struct err_ctx *ec)
{
    struct bytes text = {0};
    enum err e = file_read_into(files_join(u->config.store_dir, FOLDER_FILE).text,
                                FILE_READ_BYTES_MAX, false, &text, ec);
    bytes_add(&text, "", 1);
    if (e == OK && !offsite_history_parse((const char *)text.data, out)) {
        e = ERR_NOT_FOUND;
    }
    bytes_deinit(&text);
    return e;
}

/* A failure is only logged, because a full disk must not stop the uploads. Without the record, the
 * next start just has to prove which branch is its own. */
static void record_folder(const struct uploader *u, struct offsite_history history)
{
    struct offsite_name text = offsite_history_text(history);
    offsite_name_add(&text, "/");
    struct err_ctx ec = {{0}};
    if (vfs_write_file(vfs_real(), files_join(u->config.store_dir, FOLDER_FILE).text,
                       slice_str(text.text), &ec) != OK) {
        log_warn(u->config.log, "failed to record the bucket's directory", F_STR("error", ec.text));
    }
}

/* --- choosing --- */

static enum err find_own(struct survey *s, struct err_ctx *ec)
{
    struct uploader *u = s->job->u;
    pthread_mutex_lock(&u->lock);
    s->own = u->bucket.history;
    s->has_left = u->bucket.is_foreign;
    pthread_mutex_unlock(&u->lock);
    s->is_recorded = true;
    if (s->own.name == uploader_position(u).history) {
        return OK;
    }
    enum err e = job_confirm(s->job, ec); /* a lagging member may not know the history's name yet */
    uint64_t name = uploader_position(u).history;
    s->has_left = false;
    struct err_ctx why = {{0}};
    enum err read = read_folder(u, &s->own, &why);
    if (e == OK && read != OK && read != ERR_NOT_FOUND) {
        e = err_set(ec, read, "%s", why.text);
    }
    s->is_recorded = read == OK && s->own.name == name;
    if (!s->is_recorded) {
        s->own = (struct offsite_history){name, 0};
    }
    return e;
}

/* Ranks the branches that fit; the highest wins. A later branch without a snapshot ranks below the
 * member's own. It may have been begun by a clone of the cluster, and so far hold only entries from
 * before the two diverged, which would pass for proof. */
static uint64_t rank_of(const struct survey *s, const struct listing *l)
{
    bool is_established =
        l->history.branch == s->own.branch || chain_count_snapshots(inventory_set(&l->objects)) > 0;
    return (uint64_t)is_established << 32 | l->history.branch;
}

static enum err consider(struct survey *s, uint32_t branch, struct err_ctx *ec)
{
    struct listing *l = &s->next;
    *l = (struct listing){.history = {s->own.name, branch}, .scope = LIST_SNAPSHOTS};
    enum err e = listing_read(s->job, l, ec);
    bool needs_proof = s->is_recorded ? branch != s->own.branch : s->last_branch > s->own.branch;
    bool fits = e == OK && l->descent >= (needs_proof ? DESCENT_PROVEN : DESCENT_UNKNOWN);
    bool is_better = !s->has_best || rank_of(s, l) > rank_of(s, &s->best);
    s->has_unproven |= l->descent == DESCENT_UNKNOWN;
    if (e == OK) {
        pthread_mutex_lock(&s->job->u->lock);
        listing_adopt(s->job->u, l);
        pthread_mutex_unlock(&s->job->u->lock);
    }
    if (fits && is_better) {
        inventory_deinit(&s->best.objects);
        s->best = *l;
        s->has_best = true;
    } else {
        inventory_deinit(&l->objects);
    }
    return e;
}

/* Sets s->best to the best branch that fits, or to a new one. ERR_END: no branch fits yet, and the
 * member still waits for proof. */
static enum err choose(struct survey *s, struct err_ctx *ec)
{
    struct uploader *u = s->job->u;
    struct inventory_histories all = {.n = 0};
    struct offsite_name prefix = offsite_history_text((struct offsite_history){s->own.name, 0});
    enum err e = inventory_histories(s->job->s3, prefix.text, &all, ec);
    s->last_branch = s->own.branch;
    for (size_t i = 0; i < all.n; i++) {
        s->last_branch = MAX(s->last_branch, all.found[i].branch);
        if (!s->is_recorded && (i == 0 || all.found[i].branch < s->own.branch)) {
            s->own = all.found[i];
        }
    }
    if (e == OK && !s->has_left) {
        e = consider(s, s->own.branch, ec);
    }
    for (size_t i = 0; e == OK && i < all.n; i++) {
        if (all.found[i].branch > s->own.branch) {
            e = consider(s, all.found[i].branch, ec);
        }
    }
    if (e != OK || s->has_best) {
        return e;
    }
    if (u->homeless_ms == 0) {
        u->homeless_ms = uploader_now_ms(u);
    }
    uint64_t wait_ms = s->has_unproven ? u->settings.interval_ms + PROOF_WAIT_MS : 0;
    if (uploader_now_ms(u) - u->homeless_ms >= wait_ms) {
        e = consider(s, ++s->last_branch, ec);
    }
    return e == OK && !s->has_best ? ERR_END : e;
}

/* Finds how the newest snapshot in the whole bucket is stored. A restored cluster begins an empty
 * folder, which cannot show that. If its operator has forgotten the recipients, it must still not
 * upload in the clear, whereas backups that were plain must go on. */
static enum err find_precedent(struct job *job, enum plan_precedent *out, struct err_ctx *ec)
{
    struct inventory_histories all;
    struct inventory snapshots = {0};
    enum err e = inventory_histories(job->s3, NULL, &all, ec);
    for (size_t i = 0; e == OK && i < all.n; i++) {
        e = inventory_list_after(&snapshots, job->s3, all.found[i], OFFSITE_SNAPSHOT, 0, ec);
    }
    int64_t newest_s = INT64_MIN;
    for (size_t i = 0; i < snapshots.n; i++) {
        if (snapshots.objects[i].stored_s >= newest_s) {
            newest_s = snapshots.objects[i].stored_s;
            *out = snapshots.objects[i].keys != 0 ? PRECEDENT_ENCRYPTED : PRECEDENT_PLAIN;
        }
    }
    inventory_deinit(&snapshots);
    return e;
}

static enum err settle(struct survey *s, struct err_ctx *ec)
{
    struct uploader *u = s->job->u;
    const struct listing *best = &s->best;
    enum plan_precedent precedent = PRECEDENT_NONE;
    if (u->settings.keys == 0 && !u->settings.unencrypted &&
        chain_count_snapshots(inventory_set(&best->objects)) == 0) {
        enum err e = find_precedent(s->job, &precedent, ec);
        if (e != OK) {
            return e;
        }
    }
    if (!s->is_recorded || best->history.branch != s->own.branch) {
        record_folder(u, best->history);
    }
    if (best->history.branch != s->own.branch && (s->is_recorded || best->n_objects == 0)) {
        log_warn(u->config.log,
                 "the bucket holds writes that this store lacks, as after a reset to an older "
                 "image; they are kept until you remove them",
                 F_STR("history", offsite_history_text(s->own).text));
    }
    u->homeless_ms = 0;
    pthread_mutex_lock(&u->lock);
    bool is_new = !offsite_history_eq(u->bucket.history, best->history);
    if (is_new) {
        inventory_deinit(&u->bucket.objects);
        u->bucket = (struct plan_bucket){.history = best->history};
        listing_adopt(u, best);
    }
    u->bucket.precedent = precedent;
    u->bucket.chosen_ms = uploader_now_ms(u);
    pthread_mutex_unlock(&u->lock);
    if (is_new) {
        log_info(u->config.log, "backups go to a bucket", F_STR("url", s3_location(s->job->s3)),
                 F_STR("history", offsite_history_text(best->history).text),
                 F_BOOL("encrypted", u->settings.keys != 0));
    }
    return OK;
}

static enum err survey(struct job *job, struct err_ctx *ec)
{
    struct survey *s = xcalloc(1, sizeof(*s));
    s->job = job;
    enum err e = find_own(s, ec);
    if (e == OK) {
        e = choose(s, ec);
    }
    if (e == OK) {
        e = settle(s, ec);
    }
    inventory_deinit(&s->best.objects);
    free(s);
    return e == ERR_END ? e : job_note(job, ATTEMPT_LIST, e, ec);
}

/* --- the policy --- */

static enum err state_policy(struct job *job, struct offsite_history history, struct err_ctx *ec)
{
    struct policy own = job->u->settings.policy;
    own.member = uploader_position(job->u).member;
    struct offsite_name name = policy_name_of(history, &own);
    struct s3_upload *upload = s3_upload_begin(job->s3, name.text, 0, NULL);
    enum err e = s3_upload_commit(&upload, ec);
    if (e == OK || e == ERR_EXISTS) {
        e = listing_refresh(job, &(struct listing){history, .scope = LIST_SNAPSHOTS}, ec);
    }
    if (e == OK && job_plan(job).states_policy) {
        e = err_set(ec, ERR_IO, "the bucket does not list %s after its upload", name.text);
    }
    return job_note(job, ATTEMPT_POLICY, e, ec);
}

enum err job_survey(struct job *job, struct err_ctx *ec)
{
    enum err e = job_plan(job).surveys ? survey(job, ec) : OK;
    if (e != OK) {
        return e;
    }
    struct plan plan = job_plan(job);
    return plan.states_policy ? state_policy(job, plan.report.history, ec) : ERR_END;
}
