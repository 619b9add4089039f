/* main.c - pintle-bench-kube: the command line of the load that bench/compare-kube applies. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "bench/kube/bare.h"
#include "bench/kube/kubelets.h"
#include "bench/kube/load.h"

#define ACTORS_MAX 100000

static const char usage[] =
    "usage: pintle-bench-kube SCENE URL [--OPTION VALUE]...\n"
    "       pintle-bench-kube kubelets SERVER-URL TOKEN\n"
    "       pintle-bench-kube bare CERTIFICATE-FILE KEY-FILE\n"
    "\n"
    "Loads a Kubernetes API server and prints one line of JSON. Use it on test servers only:\n"
    "it leaves its objects behind and does not verify the server's certificate.\n"
    "\n"
    "  create   POST the body to the collection at URL\n"
    "  update   each client creates one object and then changes its member \"tick\"\n"
    "  get      GET the URL: an object or a list\n"
    "  watch    as create, but count the events that the watchers receive\n"
    "  kubelets report every bound pod as running and remove terminating ones, until killed\n"
    "  bare     answer GET /N with N bytes over TLS; standard input is the listening socket\n"
    "\n"
    "  --token TEXT      bearer token\n"
    "  --accept TYPE     for create and get (application/json)\n"
    "  --body JSON       " LOAD_NUMBER_MARK " in it becomes the request's number\n"
    "  --first N         the first request's number (0)\n"
    "  --clients N       requests under way (1)\n"
    "  --watchers N      required for watch\n"
    "  --requests N      stop after so many requests\n"
    "  --milliseconds N  or after this time (2000)\n";

static bool set_option(struct load_plan *plan, const char *name, const char *value)
{
    const struct {
        const char *name;
        const char **text;
        int64_t *number;
    } options[] = {
        {"--token", &plan->token, NULL},         {"--accept", &plan->accept, NULL},
        {"--body", &plan->body, NULL},           {"--first", NULL, &plan->first},
        {"--clients", NULL, &plan->n_clients},   {"--watchers", NULL, &plan->n_watchers},
        {"--requests", NULL, &plan->n_requests}, {"--milliseconds", NULL, &plan->duration_ms},
    };
    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        if (!str_eq(name, options[i].name)) {
            continue;
        }
        if (options[i].text != NULL) {
            *options[i].text = value;
            return true;
        }
        return str_to_int(value, options[i].number) && *options[i].number >= 0;
    }
    return false;
}

static bool parse(int argc, char **argv, struct load_plan *plan)
{
    static const char *const scenes[] = {[LOAD_CREATE] = "create",
                                         [LOAD_UPDATE] = "update",
                                         [LOAD_GET] = "get",
                                         [LOAD_WATCH] = "watch",
                                         NULL};
    if (argc < 3 || argc % 2 == 0 || !str_in(argv[1], scenes)) {
        return false;
    }
    while (!str_eq(argv[1], scenes[plan->scene])) {
        plan->scene++;
    }
    plan->url = argv[2];
    for (int i = 3; i < argc; i += 2) {
        if (!set_option(plan, argv[i], argv[i + 1])) {
            return false;
        }
    }
    return plan->n_clients > 0 && plan->n_clients <= ACTORS_MAX && plan->n_requests > 0 &&
           plan->duration_ms > 0 && plan->n_watchers <= ACTORS_MAX &&
           (plan->n_watchers > 0) == (plan->scene == LOAD_WATCH) &&
           (plan->scene == LOAD_GET || plan->body[0] != '\0');
}

static int report(const struct err_ctx *ec)
{
    (void)fprintf(stderr, "pintle-bench-kube: %s\n", ec->text);
    return 1;
}

int main(int argc, char **argv)
{
    struct err_ctx ec = {0};
    if (argc == 4 && str_eq(argv[1], "kubelets")) {
        return kubelets_run(argv[2], argv[3], &ec) == OK ? 0 : report(&ec);
    }
    if (argc == 4 && str_eq(argv[1], "bare")) {
        return bare_run(STDIN_FILENO, argv[2], argv[3], &ec) == OK ? 0 : report(&ec);
    }
    struct load_plan plan = {.token = "",
                             .accept = "application/json",
                             .body = "",
                             .n_clients = 1,
                             .n_requests = INT64_MAX,
                             .duration_ms = 2000};
    if (!parse(argc, argv, &plan)) {
        bool asked = argc == 2 && str_eq(argv[1], "--help");
        (void)fputs(usage, asked ? stdout : stderr);
        return asked ? 0 : 2;
    }
    struct load_result result;

    if (load_run(&plan, &result, &ec) != OK) {
        return report(&ec);
    }
    printf("{\"done\":%" PRId64 ",\"resumed\":%" PRId64 ",\"bytes\":%" PRIu64
           ",\"seconds\":%.6f}\n",
           result.n_done, result.n_resumed, result.bytes, result.seconds);
    return 0;
}
