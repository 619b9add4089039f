/* rotate.c - the command `rotate`. The cluster does the work; this only starts it and watches. */
#include <stdio.h>

#include "cluster/host/act/call.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/rotation.h"
#include "tools/pintle-kube/cluster/commands.h"

#define POLL_MS 250u
#define PATIENCE_MS 20000u /* with a cluster that cannot say whether it has begun */
#define LINE_BYTES 1024u

static const struct val *start(struct program *p, struct kube_client *client)
{
    struct arena *a = p->arena;
    struct val *request = val_new_map(a);
    const char *parts = str_join(a, option_list(p->flags, OPT_ONLY), ",");
    options_check(option_given(p->flags, OPT_ONLY) && parts[0] == '\0' ? "--only must not be empty"
                                                                       : NULL);
    val_set_str(a, request, "parts", parts);
    val_set_str(a, request, "leftBehind",
                str_lower(a, str_join(a, option_list(p->flags, OPT_LEAVE_BEHIND), ",")));
    val_set_int(a, request, "grace", (int64_t)option_duration_ms(p->flags, OPT_GRACE));
    uint64_t end_ms = loop_now_ms(p->loop) + PATIENCE_MS;
    struct api_reply reply;
    do {
        reply = cluster_call(client, p->task, a, cluster_urls(a, &p->host), "POST", ROUTE_ROTATION,
                             request);
    } while (reply.code >= 500 && loop_now_ms(p->loop) < end_ms &&
             !task_await_for(p->task, &p->stopping, POLL_MS));
    if (reply.code == 0 || reply.code >= 500) {
        options_fail("%s\nThe rotation may have begun. `pintle-kube status` shows that, and this "
                     "command is safe to repeat.",
                     reply.error);
    }
    options_check(reply.error);
    return reply.object;
}

static void print_effects(struct program *p, const struct rotation_progress *progress)
{
    struct arena *a = p->arena;
    printf("Replaced: %s.\n", str_join(a, progress->parts, ", "));
    if (str_in(rotation_part_names[ROTATE_CA], progress->parts)) {
        printf("Earlier kubeconfigs and join tokens are refused. Copy %s again, and invite people "
               "again.\n",
               datadir_path(a, &p->host, "admin.kubeconfig"));
    }
    if (str_in(rotation_part_names[ROTATE_TOKEN_KEY], progress->parts)) {
        printf("Earlier tokens of service accounts are refused. Pods and token Secrets have new "
               "ones.\n");
    }
    if (str_in(rotation_part_names[ROTATE_RSA_TOKEN_KEY], progress->parts)) {
        printf("Tokens for outside services are signed with a new RSA key. A service that has a "
               "copy of /openid/v1/jwks needs it again.\n");
    }
    if (progress->left_behind[0] != NULL) {
        printf("Left behind: %s. A host that has joined catches up when it is back.\n",
               str_join(a, progress->left_behind, ", "));
    }
    printf("Earlier backups hold the old keys, so run `pintle-kube backup` now.\n");
}

static const char *line_of(struct arena *a, const struct rotation_progress *progress)
{
    const char *wait = rotation_describe_wait(a, progress);
    return str_printf(a, "%s%s%s", rotation_describe(progress), wait[0] != '\0' ? "; " : "", wait);
}

/* Returns whether the rotation has finished. `line` is the last one that was printed. */
static bool show_progress(struct program *p, struct kube_client *client, struct arena *a,
                          int64_t serial, char line[LINE_BYTES])
{
    const struct api_reply reply = cluster_call(client, p->task, a, cluster_urls(a, &p->host),
                                                "GET", ROUTE_STATUS "?brief=true", NULL);
    const struct server_report *report = report_decode(a, reply.object);
    const struct rotation_progress *progress = report != NULL ? &report->record.rotation : NULL;
    if (progress != NULL && progress->serial < serial) {
        return false; /* the server's copy lags */
    }
    if (progress != NULL && progress->finished) {
        print_effects(p, progress);
        return true;
    }
    const char *next = progress != NULL ? line_of(a, progress)
                                        : str_printf(a, "no server answers: %s", reply.error);
    if (strncmp(next, line, LINE_BYTES - 1) != 0) {
        (void)snprintf(line, LINE_BYTES, "%s", next);
        printf("%s\n", next);
        (void)fflush(stdout);
    }
    return false;
}

static void run_rotate(struct program *p)
{
    struct kube_client client = {0};
    options_check(cluster_connect(p->arena, &p->host, &client));
    options_check(!datadir_has(p->arena, &p->host, AUTHORITY_TOKEN_KEY) ? "run this on a server"
                                                                        : NULL);
    const struct val *answer = start(p, &client);
    printf("The rotation %s. It goes on without this command; `pintle-kube status` shows it.\n",
           val_bool(answer, "begun") ? "has begun" : "is under way");
    if (val_str(answer, "note")[0] != '\0') {
        printf("Not all is replaced: %s.\n", val_str(answer, "note"));
    }
    char line[LINE_BYTES] = "";
    bool finished = !option_on(p->flags, OPT_WAIT);
    while (!finished && !task_await_for(p->task, &p->stopping, POLL_MS)) {
        struct arena *a = xarena_create(0);
        finished = show_progress(p, &client, a, val_int(answer, "serial"), line);
        arena_destroy(&a);
    }
    kube_client_deinit(&client);
    options_check(finished ? NULL : "interrupted; the rotation goes on");
}

static const struct option_group own_options = {.flags = rotate_flags};
static const struct option_group *const groups[] = {&own_options, &datadir_options, NULL};

const struct kube_command rotate_command = {
    .name = "rotate",
    .summary = "Replace the cluster's CAs and keys while it runs.",
    .example = "  sudo pintle-kube rotate                      all of them\n"
               "  sudo pintle-kube rotate --only token-key\n",
    .options = groups,
    .run = run_rotate,
    .brief = true,
};
