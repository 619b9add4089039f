/* pod_key.c - the private keys of pods. They are made beside the loop: RSA takes seconds. */
#include "api/tls/issue.h"
#include "node/kubelet/volume/certificates.h"

static const struct key_type {
    const char *name;
    size_t rsa_bits;
    const char *curve;
} key_types[] = {
    {"RSA3072", .rsa_bits = 3072},   {"RSA4096", .rsa_bits = 4096},
    {"ECDSAP256", .curve = "P-256"}, {"ECDSAP384", .curve = "P-384"},
    {"ECDSAP521", .curve = "P-521"}, {.name = "ED25519"},
};

struct key_work {
    struct arena *arena;
    const struct key_type *type;
    struct slice key, stub;
};

static void generate(void *arg)
{
    struct key_work *work = arg;
    const struct key_type *type = work->type;
    EVP_PKEY *key = type->rsa_bits > 0    ? EVP_RSA_gen(type->rsa_bits)
                    : type->curve != NULL ? EVP_EC_gen(type->curve)
                                          : EVP_PKEY_Q_keygen(NULL, NULL, type->name);
    work->key = tls_pem_of_key(work->arena, key);
    struct tls_subject nobody = tls_subject_of(key, NULL, NULL, NULL);
    struct slice request = tls_signing_request(work->arena, &nobody);
    tls_subject_deinit(&nobody);
    struct tls_pem_block block;
    if (tls_pem_next_block(work->arena, &request, &block)) {
        work->stub = block.der;
    }
}

const char *volume_make_key(struct volume_job *job, const char *type, struct slice *key,
                            struct slice *stub)
{
    struct key_work work = {.arena = job->arena};
    for (size_t i = 0; i < ARRAY_LEN(key_types); i++) {
        work.type = str_eq(key_types[i].name, type) ? &key_types[i] : work.type;
    }
    if (work.type == NULL) {
        return str_printf(job->arena, "unknown key type %s", str_quote(job->arena, type));
    }
    struct task_semaphore *slow_keys = &job->kubelet->volumes->slow_keys;
    bool is_slow = work.type->rsa_bits > 0;
    if (is_slow && !task_semaphore_take(slow_keys, POD_KEYS_AT_ONCE, job->task, NULL, UINT64_MAX)) {
        return "the kubelet is stopping";
    }
    host_offload(job->task, generate, &work);
    if (is_slow) {
        task_semaphore_give(slow_keys);
    }
    if (work.key.len == 0 || work.stub.len == 0) {
        return str_printf(job->arena, "OpenSSL cannot make a key of the type %s", type);
    }
    *key = work.key;
    *stub = work.stub;
    return NULL;
}
