/* fuzz_tls_file.c - any bytes as a file of certificates, as a key and as revocation lists. */
#include <openssl/err.h>

#include "api/tls/file.h"
#include "base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    for (enum tls_file_kind kind = 0; kind <= TLS_FILE_REVOCATIONS; kind++) {
        struct tls_file file = {0};
        bool ok = tls_file_parse(slice_of(data, size), kind, &file, NULL) == OK;
        ASSERT(ok ==
               (sk_X509_num(file.certificates) > 0 || file.key != NULL || file.serials != NULL));
        ASSERT(ERR_peek_error() == 0);
        tls_file_deinit(&file);
    }
    return 0;
}
