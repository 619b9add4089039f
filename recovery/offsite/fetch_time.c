/* fetch_time.c - see fetch_time.h. */
#include "recovery/offsite/fetch_time.h"

#include <sys/param.h>

#include "recovery/offsite/chain.h"
#include "recovery/offsite/inventory.h"

struct reading {
    struct downloader *bucket;
    struct logger *log;
    struct bytes content;
};

static enum err read_piece(void *arg, struct offsite_object *piece, struct slice *out,
                           struct err_ctx *ec)
{
    struct reading *r = arg;
    enum err e = download_piece(r->bucket, piece, r->log, &r->content, ec);
    *out = bytes_slice(&r->content);
    return e;
}

enum err fetch_time_find(struct downloader *bucket, struct offsite_history history,
                         uint64_t time_ms, struct logger *log, struct restorable_point *out,
                         struct err_ctx *ec)
{
    struct inventory all = {0};
    fetch_progress_set(bucket->progress, FETCH_LISTING, 0, 0);
    enum err e = inventory_list_after(&all, bucket->s3, history, OFFSITE_SNAPSHOT, 0, ec);
    e = e == OK ? inventory_list_after(&all, bucket->s3, history, OFFSITE_PIECE, 0, ec) : e;
    for (size_t i = 0; i < all.n; i++) {
        all.objects[i].is_spoiled = offsite_is_cut(&all.objects[i]);
    }
    struct reading reading = {.bucket = bucket, .log = log};
    struct restorable r = {.proof = {.wanted_ms = MAX(time_ms, 1)}};
    const struct chain_reader reader = {read_piece, &reading};
    e = e == OK ? chain_prove(inventory_set(&all), reader, &r, ec) : e;
    e = e == OK ? time_proof_conclude(&r.proof, "the bucket", ec) : e;
    *out = (struct restorable_point){r.proof.answer, .is_inferred = r.proof.is_answer_inferred};
    time_proof_deinit(&r.proof);
    bytes_deinit(&reading.content);
    inventory_deinit(&all);
    return e;
}
