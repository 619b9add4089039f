/* address.c - see address.h. */
#include "tools/lib/host/address.h"

#include "base/url.h"
#include "controllers/kubelet/host/address.h"
#include "tools/lib/host/datadir.h"

static bool is_ipv6(const char *address)
{
    return strchr(address, ':') != NULL;
}

static const char *file_of(const char *address)
{
    return is_ipv6(address) ? DATADIR_KEPT_IPV6 : DATADIR_KEPT_IPV4;
}

static const char *read_text(struct arena *a, const struct host *host, const char *name)
{
    return str_trim(a, str_of_slice(a, datadir_read(a, host, name)));
}

/* Earlier releases kept no address. Theirs is in the node's certificate, or else in the record. */
static const char *const *earlier_addresses(struct arena *a, const struct host *host)
{
    if (datadir_has(a, host, DATADIR_ADDRESSES)) {
        return str_split(a, read_text(a, host, DATADIR_ADDRESSES), ',');
    }
    const char **addresses = xarena_calloc(a, RECORD_SERVERS_MAX + 1, sizeof(*addresses));
    size_t n = 0;
    STRINGS_EACH (url, record_urls(a, datadir_record(a, host), NULL)) {
        addresses[n++] = str_of_slice(a, url_split(slice_str(*url)).host.name);
    }
    return addresses;
}

/* The kept address of the family of `found` while the host has it, or else `found`. */
static const char *prefer_kept(struct arena *a, const struct host *host, const char *found)
{
    const char *const *kept = datadir_has(a, host, file_of(found))
                                  ? str_split(a, read_text(a, host, file_of(found)), ',')
                                  : earlier_addresses(a, host);
    STRINGS_EACH (address, kept) {
        if (is_ipv6(*address) == is_ipv6(found) &&
            (str_eq(*address, found) || host_has_stable_address(a, *address))) {
            return *address;
        }
    }
    return found;
}

static const char *fixed_address(const struct host *host)
{
    return host->config.addresses != NULL ? host->config.addresses[0] : NULL;
}

const char *host_own_address(struct arena *a, const struct host *host, bool ipv6)
{
    return fixed_address(host) != NULL ? fixed_address(host)
                                       : prefer_kept(a, host, host_address(a, ipv6));
}

const char *host_own_address_after(struct arena *a, const struct host *host, const char *address)
{
    return fixed_address(host) != NULL ? fixed_address(host)
                                       : prefer_kept(a, host, host_address_after(a, address));
}

const char *host_fixed_node_address(struct arena *a, const struct host *host)
{
    STRINGS_EACH (address, host->config.addresses) {
        if (host_interface_of(a, *address) != NULL) {
            return *address;
        }
    }
    return NULL;
}

/* A host that boots before DHCP has answered may take a bridge's address, and one whose link is
 * down for a moment may take a tunnel's. Neither replaces the kept one. An empty file says that
 * the record and the certificate may hold such a stopgap. */
void host_keep_address(struct arena *a, const struct host *host, const char *address)
{
    const char *kept = read_text(a, host, file_of(address));
    bool has_file = datadir_has(a, host, file_of(address));
    if (str_eq(kept, address) || !datadir_has(a, host, DATADIR_HOST)) {
        return;
    }
    bool counts = (!has_file && str_in(address, earlier_addresses(a, host))) ||
                  (host_is_outward(a, address) &&
                   (kept[0] == '\0' || host_segment_of(a, address, &(struct cidr){0})));
    const char *fault = counts || !has_file ? datadir_write(a, host, file_of(address),
                                                            slice_str(counts ? address : ""))
                                            : NULL;
    if (fault != NULL) { /* the next call tries again */
        log_debug(host->log, "cannot save this host's address", F_STR("error", fault));
    }
}
