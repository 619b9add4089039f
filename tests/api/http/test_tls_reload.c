/* What is in force after a reload that fails in part. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sys/resource.h>
#include <unistd.h>

#include "api/http/tls_internal.h"
#include "base/clock.h"
#include "base/text.h"
#include "tests/api/http/tls_certs.h"

#define SETTLED_MS 100u /* a younger file is read at every handshake, whatever happened before */

struct files {
    struct arena *arena;
    char *dir;
    struct authority issuer;
    struct tls *tls;
};

static const char *path_of(const struct files *f, const char *name)
{
    return str_printf(f->arena, "%s/%s", f->dir, name);
}

static void revoke_one(const struct files *f)
{
    certs_revoke(f->dir, "list", &f->issuer, (const long[]){7, 0}, 1, true);
}

static int set_up(void **state)
{
    struct arena *a = xarena_create(4096);
    struct files *f = *state = xarena_calloc(a, 1, sizeof(*f));
    f->arena = a;
    f->dir = mkdtemp(str_copy(a, "/tmp/pintle-tls-reload-XXXXXX"));
    assert_non_null(f->dir);
    f->issuer = certs_authority("issuer", NULL);
    certs_make(f->dir, "live", &(struct cert_spec){.name = "a", .serial = 1}, &f->issuer, NULL);
    certs_revoke(f->dir, "list", &f->issuer, (const long[]){0}, 1, true);
    const struct tls_config config = {.cert_file = path_of(f, "live.pem"),
                                      .key_file = path_of(f, "live.key"),
                                      .crl_file = path_of(f, "list")};
    return tls_create(&config, &f->tls, NULL) != OK;
}

static int tear_down(void **state)
{
    struct files *f = *state;
    struct arena *a = f->arena;
    tls_destroy(&f->tls);
    certs_authority_free(&f->issuer);
    STRINGS_EACH (name, STRINGS("live.pem", "live.key", "list")) {
        assert_int_equal(unlink(path_of(f, *name)), 0);
    }
    int status = rmdir(f->dir);
    arena_destroy(&a);
    return status;
}

static void expect_in_force(const struct files *f, long own_serial, int n_revoked)
{
    struct tls_material *m = tls_material_get(f->tls);
    const X509 *own = SSL_CTX_get0_certificate(m->ctx);
    assert_int_equal(ASN1_INTEGER_get(X509_get0_serialNumber(own)), own_serial);
    assert_int_equal(sk_ASN1_INTEGER_num(m->revoked.serials), n_revoked);
    tls_material_unref(&m);
}

static void list_and_certificate_are_renewed_independently(void **state)
{
    const struct files *f = *state;
    certs_make(f->dir, "next", &(struct cert_spec){.name = "a", .serial = 2}, &f->issuer, NULL);
    assert_int_equal(rename(path_of(f, "next.pem"), path_of(f, "live.pem")), 0);
    revoke_one(f);
    expect_in_force(f, 1, 1);
    assert_int_equal(truncate(path_of(f, "list"), 20), 0);
    assert_int_equal(rename(path_of(f, "next.key"), path_of(f, "live.key")), 0);
    expect_in_force(f, 2, 1);
}

static void a_list_is_read_again_after_a_lack_of_descriptors(void **state)
{
    const struct files *f = *state;
    struct rlimit usual;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    revoke_one(f);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, usual.rlim_max}), 0);
    uint64_t settled_ms = clock_now_ms(clock_real()) + SETTLED_MS;
    for (bool settled = false; !settled;) {
        settled = clock_now_ms(clock_real()) >= settled_ms;
        expect_in_force(f, 1, 0);
    }
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    expect_in_force(f, 1, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(list_and_certificate_are_renewed_independently, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_list_is_read_again_after_a_lack_of_descriptors, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
