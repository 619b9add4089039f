/* outside.c - the real host: files and API servers. Blocks and reloads share a cluster's view. */
#include <glob.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/words.h"
#include "base/hash.h"
#include "base/mem.h"
#include "controllers/client/informer.h"
#include "controllers/client/interfaces.h"
#include "node/dns/internal.h"
#include "node/dns/view.h"

struct watched_file {
    uint64_t stamp;
    char path[];
};

struct cluster {
    struct arena *arena; /* owned */
    struct kube_client own_client, *client;
    struct dns_view view;
    struct informer *informers[DNS_TABLES];
};

static uint64_t stamp_of(const char *path)
{
    struct stat st = {0};
    (void)stat(path, &st); /* a missing file has a stamp too */
    const int64_t facts[] = {(int64_t)st.st_ino, st.st_size, st.st_ctim.tv_sec, st.st_ctim.tv_nsec};
    return hash64(facts, sizeof(facts));
}

static const char *read_file(struct dns_host *host, struct arena *a, const char *path, bool watched,
                             struct err_ctx *ec)
{
    if (watched) {
        struct watched_file *file = xalloc(sizeof(*file) + strlen(path) + 1);
        file->stamp = stamp_of(path);
        memcpy(file->path, path, strlen(path) + 1);
        free(dict_put(&CONTAINER_OF(host, struct dns_server, host)->files, slice_str(file->path),
                      file));
    }
    struct slice text = {0};
    if (str_read_file(a, path, &text, ec) != OK) {
        return NULL;
    }
    if (strlen((const char *)text.data) != text.len) {
        err_set(ec, ERR_INVALID, "%s is no text: it has a NUL byte", path);
        return NULL;
    }
    return (const char *)text.data;
}

static struct val *find_files(struct arena *a, const char *pattern)
{
    struct val *paths = val_new_list(a);
    glob_t found = {0};
    bool any = glob(pattern, 0, NULL, &found) == 0;
    for (size_t i = 0; any && i < found.gl_pathc; i++) {
        words_add(a, paths, found.gl_pathv[i]);
    }
    globfree(&found);
    return paths;
}

static void close_cluster(struct cluster *c)
{
    for (size_t i = 0; i < DNS_TABLES; i++) {
        informer_stop(&c->informers[i]);
    }
    kube_client_deinit(&c->own_client);
    dns_view_deinit(&c->view);
    arena_destroy(&c->arena);
    free(c);
}

static const char *copy_or_null(struct arena *a, const char *text)
{
    return text != NULL ? str_copy(a, text) : NULL;
}

static struct cluster *open_cluster(struct dns_server *server,
                                    const struct dns_cluster_address *address, const char *key,
                                    struct err_ctx *ec)
{
    struct cluster *c = xcalloc(1, sizeof(*c));
    struct arena *a = c->arena = xarena_create(0);
    dns_view_init(&c->view);
    c->view.own_addresses = interface_addresses(a, NULL);
    for (size_t i = 0; i < DNS_TABLES; i++) {
        c->view.tables[i]->label_selector =
            i != DNS_NAMESPACES ? copy_or_null(a, address->labels) : NULL;
    }
    c->client = server->options.client;
    if (c->client == NULL || address->kubeconfig != NULL || address->endpoint != NULL) {
        struct kubeconfig config;
        c->own_client = (struct kube_client){
            .loop = server->loop, .log = server->options.log, .agent = "coredns"};
        c->client = &c->own_client;
        if (kubeconfig_load(a, address->kubeconfig, copy_or_null(a, address->endpoint), &config,
                            ec) != OK ||
            kube_client_connect(c->client, &config, ec) != OK) {
            close_cluster(c);
            return NULL;
        }
    }
    dict_put(&server->clusters, slice_str(str_copy(a, key)), c);
    return c;
}

static void before_change(void *view)
{
    ((struct dns_view *)view)->now_s = (uint32_t)(clock_wall_ns(clock_real()) / 1000000000u);
}

static const struct dns_view *
find_cluster(struct dns_host *host, const struct dns_cluster_address *address, struct err_ctx *ec)
{
    struct dns_server *server = CONTAINER_OF(host, struct dns_server, host);
    char *key = xasprintf("%s\n%s\n%s\n%d %d", str_or(address->kubeconfig, ""),
                          str_or(address->endpoint, ""), str_or(address->labels, ""),
                          address->wants_slices, address->wants_pods);
    struct cluster *c = dict_get(&server->clusters, slice_str(key));
    c = c != NULL ? c : open_cluster(server, address, key, ec);
    free(key);
    const bool wanted[DNS_TABLES] = {true, true, address->wants_slices, address->wants_pods};
    for (size_t i = 0; i < DNS_TABLES && c != NULL; i++) {
        if (wanted[i] && c->informers[i] == NULL) {
            c->view.tables[i]->served = true;
            c->informers[i] = informer_start(c->client, c->view.tables[i], before_change, &c->view);
        }
    }
    return c != NULL ? &c->view : NULL;
}

void dns_outside_open(struct dns_server *server)
{
    struct dns_host *host = &server->host;
    *host = (struct dns_host){.log = server->options.log,
                              .metrics = server->options.metrics,
                              .clock = clock_real(),
                              .custom = server->options.custom,
                              .read = read_file,
                              .find = find_files,
                              .cluster = find_cluster,
                              .create_tls = tls_context_create,
                              .exchange = dns_exchange};
    ASSERT(gethostname(host->name, sizeof(host->name)) == 0);
    ASSERT(getrandom(&host->random, sizeof(host->random), 0) == sizeof(host->random));
}

void dns_outside_prune(struct dns_server *server)
{
    for (size_t i = server->clusters.n; i-- > 0 && server->host.n_configs <= 1;) {
        struct dict_entry entry = server->clusters.entries[i];
        const struct dns_block *user = server->config != NULL ? server->config->blocks : NULL;
        while (user != NULL && user->view != &((struct cluster *)entry.value)->view) {
            user = user->next;
        }
        if (user == NULL) {
            close_cluster(dict_remove(&server->clusters, entry.key));
        }
    }
}

void dns_outside_close(struct dns_server *server)
{
    dns_outside_prune(server);
    dict_clear(&server->files, free);
    dict_deinit(&server->clusters);
}

bool dns_outside_changed(struct dns_server *server)
{
    bool changed = false;
    DICT_EACH_VALUE (struct watched_file, file, &server->files) {
        uint64_t stamp = stamp_of(file->path);
        changed = changed || stamp != file->stamp;
        file->stamp = stamp;
    }
    return changed;
}
