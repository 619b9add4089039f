/* own_names.c - see own_names.h. */
#include "api/srv/own_names.h"

#include <unistd.h>

#include "api/srv/resolve.h"
#include "base/files.h"
#include "base/string_list.h"

#define LABEL_BYTES_MAX 63u
#define NAMES_MAX 16u /* further ones are left out */

/* The rules are those of RFC 1123, 2.1. Strict clients refuse a certificate with any other name. */
static const char *const *with_name(struct arena *a, const char *const *names, const char *text)
{
    char *name = str_lower(a, text);
    name[strlen(name) - str_ends(name, ".")] = '\0';
    bool is_valid = strlen(name) + 2 <= DNS_NAME_BYTES && string_list_count(names) < NAMES_MAX;
    const char *last = "";
    STRINGS_EACH (label, str_split(a, name, '.')) {
        size_t len = strspn(*label, "abcdefghijklmnopqrstuvwxyz0123456789-");
        is_valid = is_valid && len > 0 && len <= LABEL_BYTES_MAX && (*label)[len] == '\0' &&
                   (*label)[0] != '-' && (*label)[len - 1] != '-';
        last = *label;
    }
    is_valid = is_valid && last[strspn(last, "0123456789")] != '\0';
    return is_valid ? string_list_union(a, names, STRINGS(name)) : names;
}

const char *const *own_names_of(struct arena *a, const char *host_name, struct slice hosts,
                                const struct resolv_conf *conf)
{
    const char *start =
        str_lower(a, str_printf(a, "%.*s.", (int)strcspn(host_name, "."), host_name));
    const char *const *names = with_name(a, with_name(a, NULL, start), host_name);
    char ip[IP_TEXT_BYTES];
    struct bytes listed = {0};
    if (hosts_next_address(&(struct slice){hosts.data, hosts.len}, host_name, ip)) {
        hosts_add_names(hosts, ip, &listed);
    }
    struct slice rest = bytes_slice(&listed);
    for (const char *name; (name = resolve_next(&rest)) != NULL;) {
        names = str_starts(str_lower(a, name), start) ? with_name(a, names, name) : names;
    }
    bytes_deinit(&listed);
    for (size_t i = 0; i < conf->n_domains; i++) {
        names = with_name(a, names, str_printf(a, "%s%s", start, conf->domains[i]));
    }
    return names;
}

const char *const *own_names_load(struct arena *a)
{
    char name[HOST_NAME_MAX + 1] = "";
    (void)gethostname(name, sizeof(name)); /* any host name fits */
    struct resolv_conf conf;
    resolv_conf_load(&conf);
    const char *unread = NULL; /* a lookup cannot use that file either */
    return own_names_of(a, name, file_read(a, "/etc/hosts", &unread), &conf);
}
