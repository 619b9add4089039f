/* convert.c - `import` and `export`: their flags and exit codes. recovery/migrate does the work. */
#include "recovery/migrate/layout.h"
#include "recovery/migrate/migrate.h"
#include "tools/pintleutl/store.h"
#include "tools/pintleutl/utl.h"

static struct migration migration_of(struct utl *u)
{
    return (struct migration){.data_dir = flag_text(&u->flags, OPT_DATA_DIR),
                              .wal_dir = flag_text(&u->flags, OPT_WAL_DIR),
                              .log = u->log,
                              .quota_bytes = store_quota(u)};
}

static int exit_code(enum err e, const struct err_ctx *why)
{
    if (e == OK) {
        return 0;
    }
    return utl_fail(e == ERR_LOCKED ? EXIT_LOCKED : EXIT_ERROR, "%s",
                    why->text[0] != '\0' ? why->text : err_text(e));
}

int import_run(struct utl *u)
{
    if (u->flags.n_args != 0) {
        return utl_fail(EXIT_BAD_ARGS,
                        "import takes no arguments; for a file use snapshot restore");
    }
    struct migration m = migration_of(u);
    m.drop_v2_keys = flag_yes(&u->flags, OPT_DROP_V2_KEYS);
    m.compresses = store_form_request(u).form == FORM_COMPRESSED;
    struct err_ctx why = {{0}};
    enum err e = migrate_import(&m, &why);
    if (e == OK && !files_exist(files_join(m.data_dir, LAYOUT_SNAP "/" LAYOUT_STORE).text)) {
        return utl_fail(EXIT_ERROR, "%s is not a data directory: it has no " LAYOUT_SNAP "/db",
                        m.data_dir);
    }
    return exit_code(e, &why);
}

int export_run(struct utl *u)
{
    const char *version = flag_text(&u->flags, OPT_ETCD_VERSION);
    const char *directory = flag_text(&u->flags, OPT_OUTPUT_DIR);
    const char *snapshot = flag_text(&u->flags, OPT_SNAPSHOT);
    /* An empty value, as from an unset shell variable, must not mean "in place". */
    bool to_directory = flag(&u->flags, OPT_OUTPUT_DIR)->changed;
    bool to_snapshot = flag(&u->flags, OPT_SNAPSHOT)->changed;
    if (u->flags.n_args != 0 || (to_directory && (to_snapshot || directory[0] == '\0')) ||
        (to_snapshot && snapshot[0] == '\0')) {
        return utl_fail(EXIT_BAD_ARGS,
                        "export takes one target: --output-dir DIR or --snapshot FILE");
    }
    struct migration m = migration_of(u);
    m.etcd_minor = etcd_minor_of(slice_str(version[0] == 'v' ? version + 1 : version));
    if (version[0] != '\0' &&
        (m.etcd_minor < ETCD_MINOR_OLDEST || m.etcd_minor > ETCD_MINOR_NEWEST)) {
        return utl_fail(EXIT_BAD_ARGS, "--etcd-version must be between 3.%u and 3.%u",
                        ETCD_MINOR_OLDEST, ETCD_MINOR_NEWEST);
    }
    struct err_ctx why = {{0}};
    if (to_snapshot) {
        return exit_code(migrate_export_snapshot(&m, snapshot, &why), &why);
    }
    if (to_directory) {
        return exit_code(migrate_export_copy(&m, directory, &why), &why);
    }
    return exit_code(migrate_export(&m, &why), &why);
}
