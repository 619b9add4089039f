/* leases.c - see leases.h. A lease's key is its line in the file. */
#include "node/netpol/leases.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/ip.h"
#include "base/mem.h"

struct entry {
    struct address_lease lease; /* first, so that the table's values are leases */
    bool is_claimed;
    char texts[]; /* the key, and then the address alone */
};

static void claim(struct address_leases *leases, struct arena *a, const char *text, const char *uid)
{
    struct ip ip;
    if (!ip_parse(slice_str(text), &ip)) {
        return;
    }
    const char *address = ip_text(a, &ip);
    struct slice key = slice_str(str_printf(a, "%s %s", address, uid));
    struct entry *e = dict_get(&leases->all, key);
    if (e == NULL) {
        size_t len = strlen(address);
        e = xcalloc(1, sizeof(*e) + key.len + 1 + len + 1);
        memcpy(e->texts, key.data, key.len);
        e->lease.address = memcpy(e->texts + key.len + 1, address, len);
        e->lease.uid = e->texts + len + 1;
        dict_put(&leases->all, slice_str(e->texts), e);
    }
    e->is_claimed = true;
    e->lease.is_resting = false;
}

static bool has_rested(const struct address_lease *lease, const struct address_facts *facts)
{
    return lease->is_resting && facts->programmed_ticket >= lease->ticket &&
           (facts->now_ms - lease->since_ms >= ADDRESS_REST_MS ||
            (facts->seen_revision != 0 && facts->seen_revision >= lease->revision));
}

void address_leases_deinit(struct address_leases *leases)
{
    dict_clear(&leases->all, free);
}

bool address_leases_update(struct address_leases *leases, const struct address_facts *facts)
{
    struct arena *a = xarena_create(0);
    struct dict unsettled = {.arena = a};
    DICT_EACH_VALUE (struct entry, e, &leases->all) {
        e->is_claimed = false;
    }
    for (const struct address_claim *c = facts->claims; c != NULL; c = c->next) {
        if (c->address != NULL) {
            claim(leases, a, c->address, c->uid);
        } else {
            dict_add(&unsettled, slice_str(c->uid));
        }
    }
    bool has_unclaimed = false;
    for (size_t i = leases->all.n; i-- > 0;) { /* backwards: a removal moves the last entry */
        struct entry *e = leases->all.entries[i].value;
        if (has_rested(&e->lease, facts)) {
            free(dict_remove(&leases->all, slice_str(e->texts)));
            continue;
        }
        has_unclaimed |= !e->is_claimed;
        if (!e->is_claimed && !e->lease.is_resting && facts->has_all_claims &&
            dict_get(&unsettled, slice_str(e->lease.uid)) == NULL) {
            e->lease.is_resting = true;
            e->lease.since_ms = facts->now_ms;
            e->lease.ticket = facts->ticket;
            e->lease.revision = facts->revision;
        }
    }
    arena_destroy(&a);
    return has_unclaimed;
}

bool address_leases_allow(const struct address_leases *leases, const char *address, const char *uid)
{
    DICT_EACH_VALUE (const struct address_lease, lease, &leases->all) {
        if (str_eq(lease->address, address) && !str_eq(lease->uid, uid)) {
            return false;
        }
    }
    return true;
}

int64_t address_leases_awaited(const struct address_leases *leases)
{
    int64_t revision = 0;
    DICT_EACH_VALUE (const struct address_lease, lease, &leases->all) {
        revision = MAX(revision, lease->is_resting ? lease->revision : 0);
    }
    return revision;
}

const char *address_leases_encode(const struct address_leases *leases, struct arena *a)
{
    struct bytes text = {0};
    DICT_EACH_VALUE (const struct entry, e, &leases->all) {
        bytes_printf(&text, "%s\n", e->texts);
    }
    return str_take_bytes(a, &text);
}

void address_leases_decode(struct address_leases *leases, const char *text)
{
    struct arena *a = xarena_create(0);
    STRINGS_EACH (line, str_split(a, text, '\n')) {
        const char *const *words = str_split(a, str_trim(a, *line), ' ');
        if (words[0] != NULL && words[1] != NULL) {
            claim(leases, a, words[0], words[1]);
        }
    }
    arena_destroy(&a);
}
