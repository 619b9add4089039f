/* age.h - encryption to public keys, in the file format of the program age.
 *
 * What        Two stream filters, one that encrypts and one that decrypts, with X25519 keys. Each
 *             buffers one chunk of 64 KiB. As in age, a "recipient" is a public key, and an
 *             "identity" a secret key.
 * Callers     recovery/offsite; the tools that take recipients or identities.
 * Thread      a stream belongs to one thread. Keys that were loaded may be shared.
 * Invariants  Only authenticated bytes leave the decrypting filter, but the file is known to be whole
 *             only when age_commit succeeds. No error holds a secret key.
 * Source      c2sp.org/age, version 1.
 */
#ifndef API_AGE_AGE_H
#define API_AGE_AGE_H

#include "base/arena.h"
#include "base/byte_sink.h"

#define AGE_KEY_BYTES 32u
#define AGE_KEYS_MAX 64u /* of each kind; over: ERR_LIMIT */

/* Both of these structs are empty when zeroed. */
struct age_recipients {
    uint8_t keys[AGE_KEYS_MAX][AGE_KEY_BYTES];
    size_t n;
};
struct age_identities {
    uint8_t keys[AGE_KEYS_MAX][AGE_KEY_BYTES];
    size_t n;
};

struct age_stream; /* opaque */

/* Add what a flag names: a comma-separated list of keys ("age1...") and of paths of files with a
 * key on each line. ERR_INVALID says what is wrong, also for a file or a list without keys. */
MUST_CHECK enum err age_recipients_add(struct age_recipients *recipients, const char *list,
                                       struct err_ctx *ec);
/* The keys that such a list names, themselves and with commas. NULL if a key is not valid, or a
 * file cannot be read. */
const char *age_recipients_text(struct arena *a, const char *list);
/* Add the keys of a file that age-keygen wrote. */
MUST_CHECK enum err age_identities_add(struct age_identities *identities, const char *path,
                                       struct err_ctx *ec);
void age_identities_wipe(struct age_identities *identities);

/* Whether a file that begins with `head` is in this format. It takes 19 bytes to tell. */
bool age_is_encrypted(struct slice head);

/* The size of the file that `bytes` of content become. */
uint64_t age_encrypted_bytes(const struct age_recipients *recipients, uint64_t bytes);
/* Begin a filter that encrypts to `out`. There must be at least one recipient. */
struct age_stream *age_encrypt_begin(const struct age_recipients *recipients, struct byte_sink out);
/* Begin a filter that decrypts to `out`. It borrows `identities` until the stream ends. Writing and
 * age_commit fail with ERR_PERM if no identity fits, and with ERR_CORRUPT if the file is truncated
 * or altered. */
struct age_stream *age_decrypt_begin(const struct age_identities *identities, struct byte_sink out);
/* The filter's input. Errors of `out` are passed on. After an error, only age_abort is allowed. */
struct byte_sink age_sink(struct age_stream *stream);
/* End the input, and write the last chunk. It frees *stream and leaves NULL. */
MUST_CHECK enum err age_commit(struct age_stream **stream, struct err_ctx *ec);
/* Free the stream without finishing it. Accepts NULL. */
void age_abort(struct age_stream **stream);

#endif
