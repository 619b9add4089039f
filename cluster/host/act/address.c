/* address.c - see address.h. */
#include "cluster/host/act/address.h"

#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/record/endpoint.h"
#include "node/kubelet/host/address.h"

static bool is_ipv6(const char *address)
{
    return strchr(address, ':') != NULL;
}

static const char *file_of(const char *address)
{
    return is_ipv6(address) ? DATADIR_KEPT_IPV6 : DATADIR_KEPT_IPV4;
}

static const char *read_text(struct arena *a, const struct host *host, const char *name,
                             const char **error)
{
    return str_trim(a, str_of_slice(a, datadir_read(a, host, name, error)));
}

/* The addresses that the host may have used if its data directory has no saved choice. They are
 * those for which the node's certificate was issued, or else those of the servers in the record. */
static const char *const *earlier_addresses(struct arena *a, const struct host *host,
                                            const char **error)
{
    if (datadir_find(a, host, DATADIR_ADDRESSES, error)) {
        return str_split(a, read_text(a, host, DATADIR_ADDRESSES, error), ',');
    }
    const char **addresses = xarena_calloc(a, RECORD_SERVERS_MAX + 1, sizeof(*addresses));
    size_t n = 0;
    STRINGS_EACH (url, record_urls(a, datadir_read_record(a, host, error), NULL)) {
        addresses[n++] = cluster_host_of(a, *url);
    }
    return addresses;
}

/* Whether an address is likely to stay with this host. That rules out the address of a tunnel,
 * whose link has no neighbors, and an IPv4 /32, which may be a floating address that moves between
 * hosts. */
static bool is_lasting(struct arena *a, const char *address)
{
    struct cidr subnet;
    return host_is_outward(a, address) && host_has_stable_address(a, address) &&
           host_segment_of(a, address, &subnet) && (is_ipv6(address) || subnet.prefix_bits < 32);
}

/* Prefers an address that other hosts already know to the one that was just `found`: first the one
 * in the record, and then the saved one. It has to be of the same family, and still be on this
 * host. */
static const char *prefer_kept(struct arena *a, const struct host *host, const char *found)
{
    struct host_identity self;
    const char *error = host_identity_load(a, host, &self);
    const struct server_entry *entry =
        error == NULL ? record_server(datadir_read_record(a, host, &error), self.name) : NULL;
    const char *listed = entry != NULL ? cluster_host_of(a, entry->url) : "";
    if (entry != NULL && is_ipv6(listed) == is_ipv6(found) && is_lasting(a, listed)) {
        return listed;
    }
    const char *const *kept = datadir_find(a, host, file_of(found), &error)
                                  ? str_split(a, read_text(a, host, file_of(found), &error), ',')
                                  : earlier_addresses(a, host, &error);
    STRINGS_EACH (address, kept) {
        if (is_ipv6(*address) == is_ipv6(found) &&
            (str_eq(*address, found) || host_has_stable_address(a, *address))) {
            return *address;
        }
    }
    if (error != NULL) {
        log_warn(host->log, "cannot read this host's earlier address", F_STR("error", error));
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
 * down for a moment may take a tunnel's. Such a temporary address must not replace the saved one.
 * If none is saved yet, an empty file is written. It keeps prefer_kept from falling back on
 * earlier_addresses, since the record and the certificate may now hold the temporary address. */
void host_keep_address(struct arena *a, const struct host *host, const char *address)
{
    const char *error = NULL;
    const char *kept = read_text(a, host, file_of(address), &error);
    bool has_file = datadir_find(a, host, file_of(address), &error);
    if (str_eq(kept, address) || !datadir_has(a, host, DATADIR_HOST)) {
        return;
    }
    bool counts = (!has_file && str_in(address, earlier_addresses(a, host, &error))) ||
                  (kept[0] == '\0' ? host_is_outward(a, address) : is_lasting(a, address));
    if (error == NULL && (counts || !has_file)) {
        error = datadir_write(a, host, file_of(address), slice_str(counts ? address : ""));
    }
    if (error != NULL) { /* the next call tries again */
        log_debug(host->log, "cannot save this host's address", F_STR("error", error));
    }
}
