/* fuzz_cluster.c - a join token, a record, the end of a backup, and the bodies of the routes. */
#include "api/kube/object/json.h"
#include "base/files.h"
#include "cluster/keys/access.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/revocations.h"
#include "cluster/members/admit.h"
#include "cluster/members/presence.h"
#include "cluster/members/token.h"
#include "cluster/settings/encryption.h"
#include "cluster/status/diagnose.h"
#include "cluster/status/report.h"
#include "recovery/backup/attachment.h"

/* As on a worker with the same record, where each server gives this answer. */
static void diagnose_report(struct arena *a, const struct server_report *report)
{
    if (report == NULL) {
        return;
    }
    struct host_state state = host_state_empty(a);
    state.identity = (struct host_identity){.name = "d", .role = "worker"};
    state.record = &report->record;
    struct cluster_facts *facts = xarena_calloc(a, 1, sizeof(*facts));
    facts->own = (struct own_facts){.state = &state, .runs = true, .now_s = 1800000000};
    STRINGS_EACH (url, diagnose_unasked(a, facts)) {
        facts->probes[facts->n_probes++] = (struct server_probe){
            .url = *url, .outcome = CALL_ANSWERED, .error = "", .report = report};
    }
    const struct diagnosis found = diagnose(a, facts);
    for (size_t i = 0; i < found.n_faults; i++) {
        ASSERT(fault_fix_text(a, &found.faults[i]) != NULL);
    }
}

/* A node checks in and then removes itself. `body` also has the stored holder of its name. */
static void check_in_and_leave(struct arena *a, const struct val *body)
{
    struct check_in request = {0};
    ASSERT(shape_decode(a, check_in_shape, body, &request));
    const struct host_request host = host_request_decode(a, body);
    ASSERT(strlen(host.machine.id) <= HOLDER_TEXT_BYTES_MAX);
    request.machine = host.machine;
    const struct val *details = val_at(body, "holder");
    const char *stored = details != NULL ? kube_json_text(a, details) : NULL;
    struct name_view name = {.holder = holder_decode(a, request.key, stored),
                             .node.existence = NODE_ABSENT};
    name.holder.asked %= INT32_MAX; /* only servers write it, and they count from 0 */
    struct cluster_view *view = xarena_calloc(a, 1, sizeof(*view));
    view->record = xarena_calloc(a, 1, sizeof(*view->record));
    const struct caller caller = {CALLER_JOINED_NODE, request.name, .key = request.key};
    struct membership_plan *plan = xarena_alloc(a, sizeof(*plan));
    struct check_in_answer answer = {0};
    ASSERT(presence_judge(a, view, &caller, &request, &name, plan, &answer).code == 0);
    if (plan->n_actions > 0) {
        const struct holder *holder = plan->actions[0].holder;
        ASSERT(holder->asked - name.holder.asked <= 1);
        ASSERT(holder_decode(a, holder->key, holder_details(a, holder)).asked == holder->asked);
    }
    const struct remove_request removal = {host.name, request.key, host.machine, host.only_waits};
    bool gone = false;
    if (admit_remove(a, view, &caller, &removal, &name, plan, &gone).code != 0) {
        ASSERT(!gone && plan->n_actions == 0);
    }

    struct presence presence = {.next = request};
    ASSERT(shape_decode(a, check_in_answer_shape, body, &answer));
    presence_hear(&presence, &answer, 0, 0);
}

/* The input is a host's file, and also each of the store's values. */
static void inherit_revocations(struct arena *a, struct slice input)
{
    struct dict rows = {.arena = a};
    STRINGS_EACH (key, STRINGS(REVOCATIONS_KEY, ACCESS_KEY, "/pintle/hosts/w+details")) {
        dict_put(&rows, slice_str(*key), str_of_slice(a, input));
    }
    dict_put(&rows, slice_str("/pintle/hosts/w"), "K");
    struct revocations *state = revocations_of(a, &rows, &(struct cluster_record){.id = "x"}, 9);
    const struct revocations *earlier = revocations_parse(a, input);
    if (state != NULL && earlier != NULL) {
        revocations_inherit(a, state, earlier);
        (void)revocations_describe(a, state, earlier, false);
        (void)revocations_settle(a, state);
        ASSERT(revocations_parse(a, slice_str(revocations_text(a, state))) != NULL);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena *a = xarena_create(0);
    const struct slice input = slice_of(data, size);
    const char *text = str_of_slice(a, input);
    const char *encoded = str_base64(a, input, BASE64_URL_UNPADDED);
    for (const char *const *form = STRINGS(text, str_printf(a, "pintle-worker-%s", encoded));
         *form != NULL; form++) {
        struct join_token token;
        ASSERT(join_token_parse(a, *form, &token) != NULL || token.urls[0] != NULL);
    }

    const struct cluster_record *record = record_parse(a, input);
    if (record != NULL) {
        ASSERT(!record_is_newer(record, record) && record_same_settings(record, record));
        ASSERT(shape_equal(a, record_shape, record, record_copy(a, record)));
        for (const char *const *url = record_urls(a, record, NULL); *url != NULL; url++) {
            ASSERT(strchr(*url, ' ') == NULL); /* the list of a client is split there */
        }
    }
    diagnose_report(a, report_decode(a, kube_json_parse(a, input, NULL)));
    check_in_and_leave(a, kube_json_parse(a, input, NULL));
    struct access_list *list = access_list_decode(a, kube_json_parse(a, input, NULL));
    struct access_change change = {0};
    if (list != NULL && shape_decode(a, access_change_shape, list->source, &change) &&
        access_apply(a, list, &change, 0) == NULL && change.add.id[0] != '\0') {
        ASSERT(access_refusal(list, &(struct access_bearer){"", change.add.id, NULL}) == NULL);
    }
    inherit_revocations(a, input);
    const struct fileset *set = fileset_decode(a, kube_json_parse(a, input, NULL));
    STRINGS_EACH (name, fileset_names(a, set, "")) {
        ASSERT(path_stays_below(*name));
    }
    ASSERT(encryption_plan_of(a, set).writer != NULL);
    struct slice content;
    if (attachment_find(input, &content)) {
        ASSERT(content.data > data && content.data + content.len < data + size);
    }
    (void)credentials_fingerprint(a, kube_json_parse(a, input, NULL));
    arena_destroy(&a);
    return 0;
}
