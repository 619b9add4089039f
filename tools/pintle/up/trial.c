/* trial.c - see trial.h. */
#include "tools/pintle/up/trial.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "api/s3/settings.h"
#include "base/linked.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/preflight/checks.h"
#include "tools/pintle/tls_trial.h"

static const char *check_readable(struct arena *a, const char *path)
{
    return path[0] == '\0' || eaccess(path, R_OK) == 0 ? NULL : file_error(a, "read", path);
}

/* What the preflight only warns of counts too, unless the port has automatic TLS and no files. */
static const char *find_tls_flaw(struct arena *a, const struct config *c)
{
    struct tls_findings found;
    tls_trial_run(c, a, &found);
    for (const struct tls_finding *f = found.at; f < found.at + found.n; f++) {
        if (f->is_fatal || (f->files[0] != '\0' && f->kind != TLS_FINDING_WEAK_CA)) {
            return str_printf(a, "%s (%s); %s", f->cause, f->files, f->fix);
        }
    }
    return NULL;
}

/* Runs the server's own checks, as `pintle preflight` does. The files in the state directory are
 * left out, because the member writes them at its start. */
static const char *find_obstacle(struct arena *a, const char *state_dir, char **environment,
                                 const char *question)
{
    struct preflight *p = preflight_create(a, environment);
    struct config *c = &p->server.config;
    p->member_may_run = true;
    c->scratch_dir = str_copy(a, state_dir);
    preflight_flags(p);
    if (str_eq(question, TRIAL_START) && p->stage == STAGE_CONFIGURED) {
        preflight_listeners(p);
    }
    const char *obstacle = NULL;
    LINKED_EACH (f, p->findings.first) {
        if (obstacle == NULL && f->severity == SEVERITY_OBSTACLE) {
            bool has_fix = f->fix != NULL && strstr(f->message, "bind: ") != NULL;
            obstacle = str_printf(a, has_fix ? "%s; %s" : "%s", f->message, f->fix);
        }
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_CERT_FILE, OPT_KEY_FILE, OPT_TRUSTED_CA_FILE,
                                   OPT_CLIENT_CRL_FILE, OPT_PEER_CERT_FILE, OPT_PEER_KEY_FILE,
                                   OPT_PEER_TRUSTED_CA_FILE, OPT_PEER_CRL_FILE)) {
        const char *path = flag_text(&c->flags, *key);
        if (obstacle == NULL && !str_eq(question, TRIAL_VALUES) &&
            path_relative(a, state_dir, path) == NULL) {
            obstacle = check_readable(a, path);
        }
    }
    if (obstacle == NULL && str_eq(question, TRIAL_TLS)) {
        obstacle = find_tls_flaw(a, c);
    }
    preflight_destroy(&p);
    return str_or(obstacle, "");
}

static const char *check_bucket(struct arena *a, const char *text)
{
    struct s3_url url;
    struct s3_settings settings;
    struct err_ctx ec = {{0}};
    if (s3_url_parse(a, text, &url, &ec) != OK || s3_settings_load(a, &url, &settings, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    return str_or(check_readable(a, settings.ca_file), "");
}

static const char *examine_directory(struct arena *a, const char *path, bool is_own)
{
    int error = eaccess(path, F_OK) == 0 || errno == ENOENT ? 0 : errno;
    const char *nearest = path_nearest(a, path);
    struct stat found = {0};
    struct statvfs mount;
    if (stat(nearest, &found) != 0 || statvfs(nearest, &mount) != 0) {
        error = errno;
    } else if (error == 0) {
        error = !S_ISDIR(found.st_mode)                             ? ENOTDIR
                : (mount.f_flag & ST_RDONLY) != 0                   ? EROFS
                : !is_own && eaccess(path, R_OK | W_OK | X_OK) != 0 ? errno
                                                                    : 0;
    }
    return str_printf(a, "%d %ju %ju %s", error, (uintmax_t)found.st_dev, (uintmax_t)found.st_ino,
                      nearest);
}

const char *trial_answer(struct arena *a, const char *question, const char *argument,
                         char **environment)
{
    if (str_in(question, STRINGS(TRIAL_VALUES, TRIAL_START, TRIAL_TLS))) {
        return find_obstacle(a, argument, environment, question);
    }
    return str_eq(question, TRIAL_BUCKET)
               ? check_bucket(a, argument)
               : examine_directory(a, argument, str_eq(question, TRIAL_OWN_DIRECTORY));
}

int trial_main(const char *question, const char *argument)
{
    struct arena *a = xarena_create(0);
    struct slice text;
    bool is_answered =
        str_unbase64(a, slice_str(argument), BASE64_URL_UNPADDED, &text) &&
        fputs(trial_answer(a, question, (const char *)text.data, environ), stdout) >= 0 &&
        fflush(stdout) == 0;
    arena_destroy(&a);
    return is_answered ? 0 : 1;
}
