/* kv.c - get, put, del, compaction. */
#include "tools/pintlectl/kv.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/quote.h"
#include "tools/cli/text.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/print.h"
#include "tools/pintlectl/stream.h"

#define PAUSE_MS 2000u

static void not_both(const struct flag_set *f)
{
    if (flag_yes(f, OPT_PREFIX) && flag_yes(f, OPT_FROM_KEY)) {
        ctl_fail(EXIT_BAD_ARGS,
                 "`--prefix` and `--from-key` cannot be set at the same time, choose one");
    }
}

static struct kv_args args_of(const struct ctl *ctl)
{
    return (struct kv_args){slice_str(ctl->n_args > 0 ? ctl->args[0] : ""),
                            slice_str(ctl->n_args > 1 ? ctl->args[1] : "")};
}

/* The range of a key, with an end or not, as --prefix and --from-key have it. */
static struct key_range range_of(const struct flag_set *f, struct kv_args args)
{
    bool prefix = flag_yes(f, OPT_PREFIX);
    bool from_key = flag_yes(f, OPT_FROM_KEY);
    if (f->n_args > 1 && (prefix || from_key)) {
        ctl_fail(
            EXIT_BAD_ARGS,
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set");
    }
    if (prefix) {
        return ctl_prefix_range(f->arena, args.key);
    }
    if (from_key) {
        return ctl_from_range(args.key);
    }
    return (struct key_range){args.key, args.second};
}

/* ---- get ---- */

static void set_sort(const struct flag_set *f, Etcdserverpb__RangeRequest *out)
{
    const char *order = flag_text(f, OPT_ORDER);
    const char *target = flag_text(f, OPT_SORT_BY);
    static const char *const targets[] = {
        [ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY] = "KEY",
        [ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION] = "VERSION",
        [ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE] = "CREATE",
        [ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD] = "MODIFY",
        [ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE] = "VALUE"};
    if (strcasecmp(order, "ASCEND") == 0) {
        out->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    } else if (strcasecmp(order, "DESCEND") == 0) {
        out->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    } else if (*order != '\0') {
        ctl_fail(EXIT_BAD_FEATURE, "bad sort order %s", order);
    }
    bool known = *target == '\0';
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        if (strcasecmp(target, targets[i]) == 0) {
            out->sort_target = (Etcdserverpb__RangeRequest__SortTarget)i;
            known = true;
        }
    }
    if (!known) {
        ctl_fail(EXIT_BAD_FEATURE, "bad sort target %s", target);
    }
    /* Keys come in ascending order anyway. */
    if (out->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
        out->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND) {
        out->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
    }
}

/* A bound counts when it is above zero. */
static void set_bounds(int64_t low, int64_t high, const char *shown, int64_t *min, int64_t *max)
{
    *min = low > 0 ? low : 0;
    *max = high > 0 ? high : 0;
    if (high > 0 && low > high) {
        ctl_fail(EXIT_BAD_FEATURE, "getMin%sRev(=%" PRId64 ") > getMax%sRev(=%" PRId64 ")", shown,
                 low, shown, high);
    }
}

void kv_get_request(const struct flag_set *f, struct kv_args args,
                    Etcdserverpb__RangeRequest *out)
{
    etcdserverpb__range_request__init(out);
    if (f->n_args == 0) {
        ctl_fail(EXIT_BAD_ARGS,
                 "get command needs one argument as key and an optional argument as range_end");
    }
    not_both(f);
    out->keys_only = flag_yes(f, OPT_KEYS_ONLY);
    out->count_only = flag_yes(f, OPT_COUNT_ONLY);
    if (out->keys_only && out->count_only) {
        ctl_fail(EXIT_BAD_ARGS,
                 "`--keys-only` and `--count-only` cannot be set at the same time, choose one");
    }
    const char *consistency = flag_text(f, OPT_CONSISTENCY);
    out->serializable = strcmp(consistency, "s") == 0;
    if (!out->serializable && strcmp(consistency, "l") != 0) {
        struct bytes q = {0};
        quote_go(&q, slice_str(consistency));
        ctl_fail(EXIT_BAD_FEATURE, "unknown consistency flag %.*s", (int)q.len,
                 (const char *)q.data);
    }
    struct key_range range = range_of(f, args);
    out->key = binary(range.key);
    out->range_end = binary(range.end);
    out->limit = flag_number(f, OPT_LIMIT);
    out->revision = flag_number(f, OPT_REV) > 0 ? flag_number(f, OPT_REV) : 0;
    set_sort(f, out);
    set_bounds(flag_number(f, OPT_MIN_CREATE_REV), flag_number(f, OPT_MAX_CREATE_REV), "Create",
               &out->min_create_revision, &out->max_create_revision);
    set_bounds(flag_number(f, OPT_MIN_MOD_REV), flag_number(f, OPT_MAX_MOD_REV), "Mod",
               &out->min_mod_revision, &out->max_mod_revision);
}

/* Take over what a chunk holds: all its keys, and the rest when it is set. */
static void merge_chunk(Etcdserverpb__RangeResponse *all, Etcdserverpb__RangeResponse *chunk)
{
    size_t n = all->n_kvs + chunk->n_kvs;
    if (chunk->n_kvs > 0) {
        all->kvs = xrealloc(all->kvs, n * sizeof(*all->kvs));
        memcpy(all->kvs + all->n_kvs, chunk->kvs, chunk->n_kvs * sizeof(*all->kvs));
        all->n_kvs = n;
        chunk->n_kvs = 0;
    }
    if (chunk->header != NULL) {
        if (all->header != NULL) {
            etcdserverpb__response_header__free_unpacked(all->header, NULL);
        }
        all->header = chunk->header;
        chunk->header = NULL;
    }
    all->more = all->more || chunk->more;
    all->count = chunk->count != 0 ? chunk->count : all->count;
}

static bool take_chunk(Etcdserverpb__RangeResponse *all, const struct bytes *message)
{
    Etcdserverpb__RangeStreamResponse *m =
        etcdserverpb__range_stream_response__unpack(NULL, message->len, message->data);
    if (m == NULL) {
        return false;
    }
    if (m->range_response != NULL) {
        merge_chunk(all, m->range_response);
    }
    etcdserverpb__range_stream_response__free_unpacked(m, NULL);
    return true;
}

/* RangeStream, merged into one answer. */
static Etcdserverpb__RangeResponse *
get_stream(struct ctl *ctl, const Etcdserverpb__RangeRequest *request, deadline_ns deadline)
{
    struct failure f = {0};
    struct stream s = {ctl->conn, "/etcdserverpb.KV/RangeStream", .retry.call = CALL_REPEATABLE};
    if (!stream_call(&s, &request->base, deadline, &f)) {
        ctl_fail_with(EXIT_ERROR, &f);
    }
    Etcdserverpb__RangeResponse *all = xcalloc(1, sizeof(*all));
    etcdserverpb__range_response__init(all);
    struct bytes message = {0};
    while (stream_next(&s, deadline, &message, &f)) {
        if (!take_chunk(all, &message)) {
            ctl_fail(EXIT_ERROR, "malformed answer");
        }
    }
    bytes_deinit(&message);
    if (f.code != CLIENT_CODE_OK) {
        ctl_fail_with(EXIT_ERROR, &f);
    }
    return all;
}

int get_run(struct ctl *ctl)
{
    Etcdserverpb__RangeRequest request;
    kv_get_request(&ctl->flags, args_of(ctl), &request);
    ctl_connect(ctl);
    deadline_ns deadline = ctl_deadline(ctl);
    Etcdserverpb__RangeResponse *reply =
        flag_yes(&ctl->flags, OPT_STREAM)
            ? get_stream(ctl, &request, deadline)
            : ctl_call(ctl, "/etcdserverpb.KV/Range", &request.base, true,
                       &etcdserverpb__range_response__descriptor, deadline, EXIT_ERROR);
    if (request.count_only && ctl->format != FORMAT_FIELDS) {
        ctl_fail(EXIT_BAD_ARGS, "--count-only is only for `--write-out=fields`");
    }
    ctl->value_only = flag_yes(&ctl->flags, OPT_PRINT_VALUE_ONLY);
    if (ctl->value_only && ctl->format != FORMAT_SIMPLE) {
        ctl_fail(EXIT_BAD_ARGS, "print-value-only is only for `--write-out=simple`");
    }
    print_get(ctl, reply);
    etcdserverpb__range_response__free_unpacked(reply, NULL);
    return 0;
}

/* ---- put ---- */

static int64_t put_lease(const struct flag_set *f)
{
    int64_t id = 0;
    struct err_ctx why;
    if (text_int(flag_text(f, OPT_LEASE), 16, &id, &why) != OK) {
        ctl_fail(EXIT_BAD_ARGS, "bad lease ID (%s), expecting ID in Hex", why.text);
    }
    return id;
}

void kv_put_request(const struct flag_set *f, struct kv_args args,
                    Etcdserverpb__PutRequest *out)
{
    etcdserverpb__put_request__init(out);
    bool ignore_value = flag_yes(f, OPT_IGNORE_VALUE);
    if (f->n_args == 0) {
        ctl_fail(EXIT_BAD_ARGS, "put command needs 1 argument and input from stdin or 2 arguments");
    }
    if (ignore_value && f->n_args > 1) {
        ctl_fail(EXIT_BAD_ARGS, "put command needs only 1 argument when 'ignore-value' is set");
    }
    out->key = binary(args.key);
    if (!ignore_value && f->n_args > 1) {
        out->value = binary(args.second);
    } else if (!ignore_value) {
        struct bytes input = {0};
        while (ctl_read_more(&input)) {
        }
        if (input.len == 0) {
            ctl_fail(EXIT_BAD_ARGS,
                     "put command needs 1 argument and input from stdin or 2 arguments");
        }
        out->value = binary(slice_of(cli_dup(f->arena, input.data, input.len), input.len));
        bytes_deinit(&input);
    }
    out->lease = put_lease(f);
    out->prev_kv = flag_yes(f, OPT_PREV_KV);
    out->ignore_value = ignore_value;
    out->ignore_lease = flag_yes(f, OPT_IGNORE_LEASE);
}

int put_run(struct ctl *ctl)
{
    Etcdserverpb__PutRequest request;
    kv_put_request(&ctl->flags, args_of(ctl), &request);
    ctl_connect(ctl);
    Etcdserverpb__PutResponse *reply =
        ctl_call(ctl, "/etcdserverpb.KV/Put", &request.base, false,
                 &etcdserverpb__put_response__descriptor, ctl_deadline(ctl), EXIT_ERROR);
    print_put(ctl, reply);
    etcdserverpb__put_response__free_unpacked(reply, NULL);
    return 0;
}

/* ---- del ---- */

static void think_again(struct kv_args args)
{
    struct bytes key = {0};
    struct bytes end = {0};
    quote_go(&key, args.key);
    quote_go(&end, args.second);
    (void)fprintf(stderr,
                  "Warning: Keys between %.*s and %.*s will be deleted. Please interrupt the "
                  "command within next 2 seconds to cancel. "
                  "You can provide `--range` flag to avoid the delay.\n",
                  (int)key.len, (const char *)key.data, (int)end.len, (const char *)end.data);
    bytes_deinit(&key);
    bytes_deinit(&end);
    sleep_ms(PAUSE_MS);
}

void kv_del_request(const struct flag_set *f, struct kv_args args,
                    Etcdserverpb__DeleteRangeRequest *out)
{
    etcdserverpb__delete_range_request__init(out);
    not_both(f);
    struct key_range range = range_of(f, args);
    if (f->n_args > 1 && !flag_yes(f, OPT_RANGE)) {
        think_again(args);
    }
    out->key = binary(range.key);
    out->range_end = binary(range.end);
    out->prev_kv = flag_yes(f, OPT_PREV_KV);
}

int del_run(struct ctl *ctl)
{
    Etcdserverpb__DeleteRangeRequest request;
    kv_del_request(&ctl->flags, args_of(ctl), &request);
    ctl_connect(ctl);
    Etcdserverpb__DeleteRangeResponse *reply =
        ctl_call(ctl, "/etcdserverpb.KV/DeleteRange", &request.base, false,
                 &etcdserverpb__delete_range_response__descriptor, ctl_deadline(ctl), EXIT_ERROR);
    print_del(ctl, reply);
    etcdserverpb__delete_range_response__free_unpacked(reply, NULL);
    return 0;
}

/* ---- compaction ---- */

int compaction_run(struct ctl *ctl)
{
    Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    struct err_ctx why;
    if (text_int(ctl->args[0], 10, &request.revision, &why) != OK) {
        ctl_fail(EXIT_ERROR, "%s", why.text);
    }
    request.physical = flag_yes(&ctl->flags, OPT_PHYSICAL);
    ctl_connect(ctl);
    Etcdserverpb__CompactionResponse *reply =
        ctl_call(ctl, "/etcdserverpb.KV/Compact", &request.base, false,
                 &etcdserverpb__compaction_response__descriptor, ctl_deadline(ctl), EXIT_ERROR);
    (void)printf("compacted revision %" PRId64 "\n", request.revision);
    etcdserverpb__compaction_response__free_unpacked(reply, NULL);
    return 0;
}
