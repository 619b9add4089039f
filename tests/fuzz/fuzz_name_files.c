/* fuzz_name_files.c - any text as resolv.conf and as a hosts file. Its first line is also the name
 * that is looked up. */
#include <stdlib.h>

#include "api/srv/name_files.h"
#include "base/assert.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void look_up(struct slice text, const struct resolv_conf *conf, const char *name)
{
    struct search_list list;
    resolv_conf_search(conf, name, &list);
    ASSERT(list.n <= conf->n_domains + 1);
    for (size_t i = 0; i < list.n; i++) {
        size_t len = strnlen(list.names[i], DNS_NAME_BYTES);
        ASSERT(len > 1 && len < DNS_NAME_BYTES);
        ASSERT(list.names[i][len - 1] == '.');
        ASSERT(strstr(list.names[i], "..") == NULL);
    }
    char ip[IP_TEXT_BYTES];
    for (size_t before = text.len; hosts_next_address(&text, name, ip); before = text.len) {
        ASSERT(text.len < before);
        ASSERT(strnlen(ip, sizeof(ip)) < sizeof(ip));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *name = xcalloc(size + 1, 1);
    for (size_t i = 0; i < size && data[i] != '\n'; i++) {
        name[i] = (char)data[i];
    }
    struct resolv_conf conf;
    resolv_conf_parse(slice_of(data, size), name, &conf);
    ASSERT(conf.n_servers > 0 && conf.timeout_s > 0 && conf.attempts > 0);
    look_up(slice_of(data, size), &conf, name);
    look_up(slice_of(data, size), &conf, "db");
    struct bytes names = {0};
    hosts_add_names(slice_of(data, size), "127.0.0.1", &names);
    ASSERT(names.len == 0 || names.data[names.len - 1] == '\0');
    bytes_deinit(&names);
    free(name);
    return 0;
}
