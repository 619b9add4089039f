/* keys.c - recipients and identities: Bech32 text (BIP 173), and files with a key on each line. */
#include <ctype.h>
#include <openssl/crypto.h>
#include <strings.h>

#include "api/age/internal.h"
#include "base/input_file.h"
#include "base/text.h"

#define PUBLIC_PREFIX "age"
#define SECRET_PREFIX "AGE-SECRET-KEY-"
#define KEY_DIGITS 52u /* Bech32 digits, of five bits each */
#define CHECKSUM_DIGITS 6u
#define KEY_FILE_BYTES_MAX ((size_t)1 << 20)

typedef enum err add_key_fn(void *keys, const char *text, struct err_ctx *ec);

static uint32_t checksum_step(uint32_t sum, uint32_t digit)
{
    static const uint32_t generator[] = {0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd,
                                         0x2a1462b3};
    uint32_t next = (sum & 0x1ffffff) << 5 ^ digit;
    for (unsigned i = 0; i < ARRAY_LEN(generator); i++) {
        next ^= (sum >> (25 + i) & 1) != 0 ? generator[i] : 0;
    }
    return next;
}

static uint32_t checksum_of_prefix(const char *prefix)
{
    uint32_t sum = 1;
    for (const char *c = prefix; *c != '\0'; c++) {
        sum = checksum_step(sum, (uint32_t)tolower(*c) >> 5);
    }
    sum = checksum_step(sum, 0);
    for (const char *c = prefix; *c != '\0'; c++) {
        sum = checksum_step(sum, (uint32_t)tolower(*c) & 31);
    }
    return sum;
}

bool age_key_decode(const char *text, const char *prefix, uint8_t out[AGE_KEY_BYTES])
{
    const char *alphabet = isupper(prefix[0]) ? "QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L"
                                              : "qpzry9x8gf2tvdw0s3jn54khce6mua7l";
    size_t start = strlen(prefix) + 1;
    if (strlen(text) != start + KEY_DIGITS + CHECKSUM_DIGITS || !str_starts(text, prefix) ||
        text[start - 1] != '1') {
        return false;
    }
    uint32_t sum = checksum_of_prefix(prefix), bits = 0, n_bits = 0;
    for (size_t i = 0; i < KEY_DIGITS + CHECKSUM_DIGITS; i++) {
        const char *found = strchr(alphabet, text[start + i]);
        if (found == NULL) {
            return false;
        }
        sum = checksum_step(sum, (uint32_t)(found - alphabet));
        if (i < KEY_DIGITS) {
            bits = bits << 5 | (uint32_t)(found - alphabet);
            n_bits += 5;
        }
        if (n_bits >= 8) {
            n_bits -= 8;
            *out++ = (uint8_t)(bits >> n_bits);
            bits &= (1u << n_bits) - 1;
        }
    }
    return sum == 1 && bits == 0;
}

static bool is_secret(const char *text)
{
    return strcasestr(text, SECRET_PREFIX "1") != NULL;
}

/* Errors never quote `text`, because it could be a mistyped secret key. The trial key agreement
 * rejects a public key of low order. */
static enum err add_recipient(void *keys, const char *text, struct err_ctx *ec)
{
    struct age_recipients *recipients = keys;
    uint8_t key[AGE_KEY_BYTES], shared[AGE_KEY_BYTES];
    if (is_secret(text)) {
        return err_set(ec, ERR_INVALID,
                       "this is a secret key; `age-keygen -y FILE` prints its public key");
    }
    if (!age_key_decode(text, PUBLIC_PREFIX, key) ||
        !age_agree((const uint8_t[AGE_KEY_BYTES]){1}, key, shared)) {
        return err_set(ec, ERR_INVALID,
                       "not an X25519 public key of age (\"age1\" and 58 characters), or mistyped");
    }
    if (recipients->n == AGE_KEYS_MAX) {
        return err_set(ec, ERR_LIMIT, "more than %u recipients", AGE_KEYS_MAX);
    }
    memcpy(recipients->keys[recipients->n++], key, sizeof key);
    return OK;
}

static enum err add_identity(void *keys, const char *text, struct err_ctx *ec)
{
    struct age_identities *identities = keys;
    if (identities->n == AGE_KEYS_MAX) {
        return err_set(ec, ERR_LIMIT, "more than %u identities", AGE_KEYS_MAX);
    }
    if (age_key_decode(text, SECRET_PREFIX, identities->keys[identities->n])) {
        identities->n++;
        return OK;
    }
    if (age_is_encrypted(slice_str(text)) || str_starts(text, "-----BEGIN AGE")) {
        return err_set(ec, ERR_INVALID, "the file is encrypted; open it with `age -d` first");
    }
    if (str_starts(text, PUBLIC_PREFIX "1")) {
        return err_set(ec, ERR_INVALID, "this is a public key; decrypting takes the secret key");
    }
    return err_set(ec, ERR_INVALID, "not an X25519 secret key of age, or mistyped");
}

static enum err add_lines(struct arena *a, struct slice text, add_key_fn *add, void *keys,
                          struct err_ctx *ec)
{
    const char **lines = str_split(a, str_of_slice(a, str_to_utf8(a, text)), '\n');
    enum err e = err_set(ec, ERR_INVALID, "it holds no key");
    for (size_t i = 0; lines[i] != NULL; i++) {
        const char *line = str_trim(a, lines[i]);
        if (line[0] != '\0' && line[0] != '#' && (e = add(keys, line, ec)) != OK) {
            return err_wrap(ec, e, "line %zu", i + 1);
        }
    }
    return e;
}

static enum err add_file(const char *path, add_key_fn *add, void *keys, struct err_ctx *ec)
{
    struct bytes content = {0};
    enum err e = input_file_read(path, KEY_FILE_BYTES_MAX, &content, ec);
    if (e == OK) {
        struct arena *a = xarena_create(1024);
        e = err_wrap(ec, add_lines(a, bytes_slice(&content), add, keys, ec), "%s", path);
        arena_destroy(&a);
    }
    bytes_deinit(&content);
    return e == OK || e == ERR_LIMIT ? e : ERR_INVALID;
}

static enum err check_support(struct err_ctx *ec)
{
    return age_is_supported()
               ? OK
               : err_set(ec, ERR_INVALID, "OpenSSL is set up without X25519 or ChaCha20-Poly1305");
}

static bool names_a_key(const char *item)
{
    return is_secret(item) || str_starts(item, "ssh-") ||
           (strncasecmp(item, PUBLIC_PREFIX "1", 4) == 0 && strpbrk(item, "./") == NULL);
}

static enum err add_list(const char *list, add_key_fn *add, void *keys, struct err_ctx *ec)
{
    struct arena *a = xarena_create(1024);
    const char **items = str_split(a, list, ',');
    enum err e = check_support(ec);
    for (size_t i = 0; e == OK && items[i] != NULL; i++) {
        const char *item = str_trim(a, items[i]);
        if (names_a_key(item)) {
            e = err_wrap(ec, add(keys, item, ec), "recipient %zu", i + 1);
        } else if (item[0] != '\0') {
            e = add_file(item, add, keys, ec);
        }
    }
    arena_destroy(&a);
    return e;
}

enum err age_recipients_add(struct age_recipients *recipients, const char *list, struct err_ctx *ec)
{
    size_t before = recipients->n;
    enum err e = add_list(list, add_recipient, recipients, ec);
    return e == OK && recipients->n == before ? err_set(ec, ERR_INVALID, "no recipient") : e;
}

static enum err add_text(void *keys, const char *text, struct err_ctx *ec)
{
    struct bytes *joined = keys;
    bytes_printf(joined, "%s%s", joined->len > 0 ? "," : "", text);
    return add_recipient(&(struct age_recipients){0}, text, ec);
}

const char *age_recipients_text(struct arena *a, const char *list)
{
    struct bytes joined = {0};
    enum err e = list[0] != '\0' ? add_list(list, add_text, &joined, &(struct err_ctx){{0}}) : OK;
    const char *text = str_take_bytes(a, &joined);
    return e == OK ? text : NULL;
}

enum err age_identities_add(struct age_identities *identities, const char *path, struct err_ctx *ec)
{
    if (is_secret(path)) {
        return err_set(ec, ERR_INVALID, "name the file that holds the secret key, not the key");
    }
    enum err e = check_support(ec);
    return e == OK ? add_file(path, add_identity, identities, ec) : e;
}

void age_identities_wipe(struct age_identities *identities)
{
    OPENSSL_cleanse(identities, sizeof *identities);
}
