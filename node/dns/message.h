/* message.h - DNS messages in an arena.
 *
 * What        Reading, building and writing, by RFC 1035 and RFC 6891.
 * Callers     node/dns.
 * Thread      the arena's owner.
 * Invariants  The data of a record has no compression pointers, so it can move between messages.
 *             Where dns_layout_of says that it has names, they are there and well formed.
 */
#ifndef NODE_DNS_MESSAGE_H
#define NODE_DNS_MESSAGE_H

#include "base/dict.h"
#include "node/dns/name.h"

#define DNS_HEADER_BYTES 12u
#define DNS_UDP_BYTES 512u /* the largest UDP message without EDNS */
#define DNS_MESSAGE_BYTES_MAX 65535u

enum {
    DNS_A = 1,
    DNS_NS = 2,
    DNS_CNAME = 5,
    DNS_SOA = 6,
    DNS_PTR = 12,
    DNS_HINFO = 13,
    DNS_MX = 15,
    DNS_TXT = 16,
    DNS_AAAA = 28,
    DNS_SRV = 33,
    DNS_OPT = 41,
    DNS_IXFR = 251,
    DNS_AXFR = 252,
    DNS_ANY = 255
};
enum { DNS_CLASS_IN = 1 };
enum {
    DNS_NOERROR,
    DNS_FORMERR,
    DNS_SERVFAIL,
    DNS_NXDOMAIN,
    DNS_NOTIMP,
    DNS_REFUSED,
    DNS_BADVERS = 16
};
/* Bits of the header. DNS_NOTIFY is a value of the bits DNS_OPCODE. */
enum {
    DNS_QR = 0x8000,
    DNS_OPCODE = 0x7800,
    DNS_NOTIFY = 0x2000,
    DNS_AA = 0x400,
    DNS_TC = 0x200,
    DNS_RD = 0x100,
    DNS_RA = 0x80,
    DNS_AD = 0x20,
    DNS_CD = 0x10
};
enum dns_section { DNS_ANSWER, DNS_AUTHORITY, DNS_ADDITIONAL, DNS_SECTIONS };

struct dns_record {
    const char *name;
    uint16_t type, class;
    uint32_t ttl;
    struct slice data;
};

struct dns_records {
    struct dns_record *items;
    size_t n, capacity;
};

#define DNS_EACH(record, records)                                                                  \
    for (struct dns_record *record = (records)->items;                                             \
         (record) != NULL && (record) < (records)->items + (records)->n; (record)++)

struct dns_edns {
    bool present, dnssec;
    uint8_t version;
    uint16_t udp_bytes;
    struct slice options; /* the data of the OPT record, checked to be well formed */
};

struct dns_message {
    uint16_t id, flags, code;
    const char *name; /* the name in the question; NULL if there is no question */
    uint16_t type, class;
    struct dns_records sections[DNS_SECTIONS]; /* without the OPT record */
    struct dns_edns edns;
};

/* Where the names are in the data of a type. */
struct dns_layout {
    uint8_t offset, n_names;
    bool compressible;
};

static inline uint16_t dns_get16(const uint8_t *at)
{
    return (uint16_t)(at[0] << 8 | at[1]);
}

static inline void dns_put16(uint8_t *at, size_t value)
{
    at[0] = (uint8_t)(value >> 8);
    at[1] = (uint8_t)value;
}

/* False for a malformed message or one with several questions. The result borrows `wire`. */
bool dns_message_read(struct arena *a, struct slice wire, struct dns_message *out);
/* Returns the length. `limit` is DNS_UDP_BYTES at least. Records that do not fit are left out,
 * and DNS_TC is set. */
size_t dns_message_write(const struct dns_message *message, uint8_t *out, size_t limit);
/* Like dns_message_write, but into an arena. It uses little stack, because every waiting query
 * keeps a stack of its own. */
struct slice dns_message_encode(struct arena *a, const struct dns_message *message, size_t limit);

/* --- record.c --- */

struct dns_layout dns_layout_of(uint16_t type);
/* Append a record. Its name and data are borrowed. */
void dns_add(struct arena *a, struct dns_records *to, struct dns_record record);
void dns_add_all(struct arena *a, struct dns_records *to, const struct dns_records *from);
/* The records of a name in a dict that has an arena; made empty when absent. */
struct dns_records *dns_records_at(struct dict *names, const char *name);
/* An A or AAAA record. */
struct dns_record dns_address_record(struct arena *a, const char *name, uint32_t ttl,
                                     const struct ip *ip);
/* Append a record of class IN whose data is record.data followed by the name `target`. It does
 * nothing if `target` is not a valid name. */
void dns_add_pointer(struct arena *a, struct dns_records *to, struct dns_record record,
                     const char *target);
/* The first name in the data, in lower case; NULL for a type without one. */
const char *dns_target(struct arena *a, const struct dns_record *record);

enum dns_words { DNS_TYPE_WORDS, DNS_CLASS_WORDS, DNS_CODE_WORDS };
/* "AAAA", "IN" or "NXDOMAIN"; "other" for a number without a word. */
const char *dns_word_of(enum dns_words words, unsigned number);
/* The number for a word such as "AAAA", in upper or lower case; -1 for an unknown word. */
int dns_number_of(enum dns_words words, const char *word);

#endif
