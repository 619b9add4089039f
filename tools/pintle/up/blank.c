/* blank.c - see blank.h. */
#include "tools/pintle/up/blank.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/client/metrics_page.h"
#include "base/string_list.h"
#include "base/thread.h"
#include "base/url.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/keys.h"

#define PATH "/pintle/blank"
#define ASK_MS 8000u
#define SERVERS 16 /* threads that answer, so that one slow host does not hold up the others */
#define SERVE_S 8  /* a client that is silent for this long is dropped */

static const char *const answers[] = {
    [HOST_BLANK] = "it is blank",
    [HOST_FOUNDER] = "it is told to found the cluster too",
    [HOST_BEGUN] = "it has begun to found the cluster",
};

struct service {
    int listener;
    SSL_CTX *context;
    const char *reply;
};

/* Any other request gets no reply, so neither a client nor a load balancer takes this for a member. */
static void *serve(void *arg)
{
    const struct service *s = arg;
    const struct timeval patience = {.tv_sec = SERVE_S};
    for (;;) {
        char request[1024] = "";
        int fd = accept4(s->listener, NULL, NULL, SOCK_CLOEXEC);
        SSL *ssl = SSL_new(s->context);
        if (fd >= 0 && ssl != NULL && SSL_set_fd(ssl, fd) == 1 &&
            setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) == 0 &&
            SSL_accept(ssl) == 1 && SSL_read(ssl, request, sizeof(request) - 1) > 0 &&
            str_starts(request, "GET " PATH " ")) {
            (void)SSL_write(ssl, s->reply, (int)strlen(s->reply)); /* the other host asks again */
        }
        SSL_free(ssl);
        tls_forget_errors();
        file_close(fd);
    }
    return NULL;
}

pid_t blank_answer(struct host *h, enum host_state state)
{
    const struct url own = url_split(slice_str(host_url(h, OPT_ADVERTISE_CLIENT_URLS)));
    const char *place = host_url(h, OPT_LISTEN_CLIENT_URLS);
    struct client_tls tls;
    SSL_CTX *context = NULL;
    host_check(h, keys_issue_server(h->arena, &h->cas, str_of_slice(h->arena, own.host.name), &tls,
                                    &h->ec));
    const struct tls_context_config files = {.server = true,
                                             .cert_file = tls.cert_file,
                                             .key_file = tls.key_file,
                                             .trust = true,
                                             .ca_file = tls.ca_file};
    host_check(h, tls_context_create(&files, &context, &h->ec));
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    const char *reply = str_printf(
        h->arena, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s",
        strlen(answers[state]), answers[state]);
    int listener = own_address_listen(place);
    pid_t parent = getpid();
    pid_t child = listener >= 0 ? fork() : -1;
    if (child == 0) {
        /* The child shares the lock on the state directory. So no later command can begin on this
         * host while it still gives this command's answer. */
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
            struct service service = {listener, context, reply};
            for (int i = 1; i < SERVERS; i++) {
                thread_start(&(pthread_t){0}, "blank", serve, &service);
            }
            serve(&service);
        }
        _exit(1);
    }
    file_close(listener);
    SSL_CTX_free(context);
    if (child < 0) {
        host_fail(h, "%s", file_error(h->arena, "answer the other hosts at", url_address(place)));
    }
    return child;
}

void blank_stop_answering(pid_t *child)
{
    if (*child > 0) {
        (void)kill(*child, SIGKILL); /* neither call can fail for a child */
        (void)waitpid(*child, NULL, 0);
    }
    *child = 0;
}

struct question {
    const struct client_tls *tls;
    char url[PATH_MAX];
    pthread_t thread;
    CURLcode code;
    struct bytes reply;
};

static void *ask(void *arg)
{
    struct question *q = arg;
    CURL *curl = curl_easy_init();
    ASSERT(curl != NULL);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
    /* A member that has not rejoined its cluster holds the handshake of a client that offers h2. */
    (void)curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    q->code = metrics_page_get(curl, q->tls, q->url, ASK_MS, &q->reply);
    curl_easy_cleanup(curl);
    return NULL;
}

void blank_ask(struct host *h, const char *const *urls, enum host_state *states,
               const char **reasons)
{
    struct arena *a = xarena_create(0);                        /* a command may ask for hours */
    ASSERT(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK); /* before the threads */
    size_t n = string_list_count(urls);
    struct question *all = xarena_calloc(a, n, sizeof(*all));
    for (size_t i = 0; i < n; i++) {
        all[i].tls = &h->tls;
        (void)snprintf(all[i].url, sizeof(all[i].url), "%s" PATH, urls[i]);
        thread_start(&all[i].thread, "ask", ask, &all[i]);
    }
    for (size_t i = 0; i < n; i++) {
        pthread_join(all[i].thread, NULL);
        const char *reply = str_take_bytes(a, &all[i].reply);
        states[i] = all[i].code == CURLE_OK ? HOST_MEMBER : HOST_UNKNOWN;
        reasons[i] = all[i].code == CURLE_PEER_FAILED_VERIFICATION
                         ? "its certificate is of other CAs, for another address, or out of date"
                         : curl_easy_strerror(all[i].code);
        for (enum host_state s = HOST_BLANK; s <= HOST_BEGUN && all[i].code == CURLE_OK; s++) {
            if (str_eq(reply, answers[s])) {
                states[i] = s;
                reasons[i] = answers[s];
            }
        }
    }
    arena_destroy(&a);
}
