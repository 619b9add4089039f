/* invite.c - `pintle invite`: an invitation for hosts, or the files of an application. */
#include <ctype.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "api/tls/pki.h"
#include "base/key_prefix.h"
#include "base/linked.h"
#include "base/private_output.h"
#include "base/shell_word.h"
#include "base/string_list.h"
#include "base/timestamp.h"
#include "tools/pintle/state/access_memory.h"
#include "tools/pintle/state/issued.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/state/notes.h"
#include "tools/pintle/up/ask.h"
#include "tools/pintle/up/certificates.h"

#define USER_BYTES_MAX 48u /* with its random suffix, a name fits a common name */
#define DAYS_MAX 3650
#define PASSWORD_BYTES 24u

static const char *const application_files[] = {"ca.pem", "cert.pem", "key.pem", "env", NULL};

static const char *random_hex(struct arena *a, size_t n_bytes)
{
    uint8_t *bytes = xarena_alloc(a, n_bytes);
    ASSERT(getrandom(bytes, n_bytes, 0) == (ssize_t)n_bytes);
    return str_hex(a, slice_of(bytes, n_bytes));
}

/* Under sudo, gives the file to the user who ran sudo, who could not read it otherwise. */
static void give_to_caller(struct host *h, const char *path)
{
    int64_t user = 0;
    int64_t group = 0;
    if (str_to_int(str_or(getenv("SUDO_UID"), ""), &user) &&
        str_to_int(str_or(getenv("SUDO_GID"), ""), &group)) {
        host_check(h, files_give(path, (struct file_owner){(uid_t)user, (gid_t)group, 0}, &h->ec));
    }
}

static void refuse_existing(struct host *h, const char *path)
{
    enum err e = files_find(path, &h->ec);
    if (e == OK) {
        host_fail(h, "%s exists already. Move it away, or choose another --out.", path);
    }
    host_check(h, e == ERR_NOT_FOUND ? OK : e);
}

static void write_file(struct host *h, const char *path, const char *text)
{
    host_check(h, replace_file(path, slice_str(text), 0600, &h->ec));
    give_to_caller(h, path);
}

/* Finds this host's cluster, and fails if its authentication is off. In that state, any certificate
 * of the client CA would have every permission, including that to change the members. With the
 * operator's certificates, an invitation gives nobody a certificate. */
static struct target find_cluster(struct host *h)
{
    if (h->record.phase == PHASE_REMOVED) {
        host_lock(h); /* for its erasing of the keys */
    }
    if (h->record.phase != PHASE_ADDED && h->record.phase != PHASE_MEMBER) {
        host_fail(h, "%s has no member of `pintle up`.%s", h->state_dir,
                  geteuid() != 0 ? " For the service's member, use sudo." : "");
    }
    host_choose_cas(h, NULL);
    const struct target cluster = ask_own_cluster(h);
    if (host_has_operators_tls(h)) {
        return cluster;
    }
    const Etcdserverpb__AuthStatusResponse *auth = NULL;
    host_check(h, ask_call(h, cluster.url, "Auth/AuthStatus", NULL,
                           &etcdserverpb__auth_status_response__descriptor, &auth));
    if (!auth->enabled) {
        host_fail(h, "authentication is off. Turn it on with `pintlectl auth enable`.");
    }
    return cluster;
}

/* Only this host's member is asked, because etcd 3.5 answers with an entry that stops etcd 3.4. */
static bool has_authentication(struct host *h)
{
    const Etcdserverpb__AuthStatusResponse *auth = NULL;
    if (ask_call(h, host_url(h, OPT_ADVERTISE_CLIENT_URLS), "Auth/AuthStatus", NULL,
                 &etcdserverpb__auth_status_response__descriptor, &auth) == OK) {
        return auth->enabled;
    }
    const struct access memory = access_load(h->arena, h->state_dir, &h->cas);
    return !access_has(&memory, FACT_OPEN);
}

static struct host_record describe_cluster(struct host *h)
{
    const struct target cluster = find_cluster(h);
    struct arena *a = h->arena;
    const char *note = shared_newest(notes_joined(a, cluster.roles, NOTE_SETTINGS));
    const char *const *settings = host_shared_settings(h);
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        /* This host may not have taken the cluster's latest change yet. */
        const char *noted = setting_in(shared_settings_of(a, note), f->name);
        if (noted != NULL &&
            (setting_in(settings, f->name) != NULL || !str_in(noted, STRINGS("", "false")))) {
            settings = setting_with(a, settings, f->name, noted);
        }
    }
    const char *authentication = NULL;
    if (host_has_operators_tls(h)) {
        settings = string_list_concat(a, settings, certificates_invite(h));
        authentication = has_authentication(h) ? "on" : NULL;
    }
    return (struct host_record){.revision = h->record.revision,
                                .members = cluster.members,
                                .revoked = h->record.revoked,
                                .settings = settings,
                                .authentication = authentication,
                                .shared = string_list_with(a, NULL, note),
                                .cas = h->cas};
}

static void invite_hosts(struct host *h)
{
    const char *out = flag_text(&h->flags, OPT_OUT);
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_PREFIX, OPT_READ_ONLY, OPT_ROLE, OPT_PASSWORD, OPT_DAYS)) {
        if (flag(&h->flags, *key)->changed) {
            host_fail(h, "--%s needs --user. An invitation for hosts has no limits.", (*key)->name);
        }
    }
    if (out[0] != '\0') {
        refuse_existing(h, out);
    }
    const struct host_record invitation =
        flag(&h->flags, OPT_NEW)->changed ? founding_invite(h) : describe_cluster(h);
    const char *text = host_record_text(h->arena, &invitation);
    if (out[0] == '\0') {
        host_check(h, private_output_ensure(&h->ec));
        (void)fputs(text, stdout);
        return;
    }
    write_file(h, out, text);
    printf("Wrote %s. %s\n", out,
           host_has_operators_tls(h)
               ? "It has no keys, so a host also needs its own files and an administrator's "
                 "credentials, if the cluster uses any."
               : "Whoever has it is root in this cluster until the CAs are replaced.");
}

/* --- an application --- */

static void check_application(struct host *h, const char *name, const char *out)
{
    size_t len = 0;
    while (isalnum((unsigned char)name[len]) ||
           (len > 0 && name[len] != '\0' && strchr("._-", name[len]) != NULL)) {
        len++;
    }
    if (len == 0 || name[len] != '\0' || len > USER_BYTES_MAX) {
        host_fail(h, "--user takes up to %u letters, digits, '.', '_' and '-'", USER_BYTES_MAX);
    }
    if (out[0] == '\0') {
        host_fail(h, "--user needs --out, a directory for the application's files");
    }
    if (flag_number(&h->flags, OPT_DAYS) < 1 || flag_number(&h->flags, OPT_DAYS) > DAYS_MAX) {
        host_fail(h, "--days takes a number from 1 to %d", DAYS_MAX);
    }
    /* The flag parser drops an empty value, as from an unset shell variable. So a flag that was
     * given but has no values had an empty prefix. */
    if (flag(&h->flags, OPT_PREFIX)->changed && flag(&h->flags, OPT_PREFIX)->n_list == 0) {
        host_fail(h, "--prefix is empty. To allow every key, give --role root.");
    }
    if (flag_yes(&h->flags, OPT_READ_ONLY) && !flag(&h->flags, OPT_PREFIX)->changed) {
        host_fail(h, "--read-only needs --prefix");
    }
    STRINGS_EACH (file, application_files) {
        refuse_existing(h, path_join(h->arena, out, *file));
    }
}

static void call(struct host *h, const struct target *cluster, const char *method,
                 const ProtobufCMessage *request)
{
    host_check(h, err_wrap(&h->ec, ask_call(h, cluster->url, method, request, NULL, NULL),
                           "the application was not invited"));
}

struct rights {
    const char *const *roles; /* besides the user's own */
    Authpb__Permission **permissions;
    size_t n_permissions;
    bool has_password;
};

static struct rights rights_of_flags(struct host *h)
{
    const char *const *prefixes = flag(&h->flags, OPT_PREFIX)->list;
    struct rights rights = {
        .roles = flag(&h->flags, OPT_ROLE)->list,
        .permissions = xarena_calloc(h->arena, string_list_count(prefixes) + 1, sizeof(void *)),
        .has_password = flag_yes(&h->flags, OPT_PASSWORD)};
    STRINGS_EACH (prefix, prefixes) {
        struct slice end = key_prefix_end(h->arena, slice_str(*prefix));
        Authpb__Permission *p = xarena_alloc(h->arena, sizeof(*p));
        authpb__permission__init(p);
        p->permtype = flag_yes(&h->flags, OPT_READ_ONLY) ? AUTHPB__PERMISSION__TYPE__READ
                                                         : AUTHPB__PERMISSION__TYPE__READWRITE;
        p->key = (ProtobufCBinaryData){strlen(*prefix), (uint8_t *)(uintptr_t)*prefix};
        p->range_end = (ProtobufCBinaryData){end.len, (uint8_t *)(uintptr_t)end.data};
        rights.permissions[rights.n_permissions++] = p;
    }
    return rights;
}

/* The API tells whether a user has a password only in its refusal of a wrong one. */
static bool has_password(struct host *h, const struct target *cluster, const char *user)
{
    Etcdserverpb__AuthenticateRequest login = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    login.name = ASK_TEXT(user);
    login.password = ASK_TEXT(random_hex(h->arena, PASSWORD_BYTES));
    enum err e = ask_call(h, cluster->url, "Auth/Authenticate", &login.base, NULL, NULL);
    bool has = str_ends(h->ec.text, err_text(ERR_AUTH_FAILED));
    host_check(h, has || str_ends(h->ec.text, err_text(ERR_NO_PASSWORD_USER)) ? OK : e);
    return has;
}

static struct rights rights_of_user(struct host *h, const struct target *cluster, const char *name)
{
    Etcdserverpb__AuthUserGetRequest user = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
    Etcdserverpb__AuthRoleGetRequest role = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
    const Etcdserverpb__AuthUserGetResponse *granted = NULL;
    const Etcdserverpb__AuthRoleGetResponse *own = NULL;
    user.name = role.role = ASK_TEXT(name);
    struct rights rights = {.has_password = flag(&h->flags, OPT_PASSWORD)->changed
                                                ? flag_yes(&h->flags, OPT_PASSWORD)
                                                : has_password(h, cluster, name)};
    host_check(h, ask_call(h, cluster->url, "Auth/UserGet", &user.base,
                           &etcdserverpb__auth_user_get_response__descriptor, &granted));
    for (size_t i = 0; i < granted->n_roles; i++) {
        if (!str_eq(granted->roles[i], name)) {
            rights.roles = string_list_with(h->arena, rights.roles, granted->roles[i]);
            continue;
        }
        host_check(h, ask_call(h, cluster->url, "Auth/RoleGet", &role.base,
                               &etcdserverpb__auth_role_get_response__descriptor, &own));
        rights.permissions = own->perm;
        rights.n_permissions = own->n_perm;
    }
    return rights;
}

/* The application's newest certificate. Its user is NULL if the application has none. */
static struct issued find_newest(struct host *h, const struct target *cluster)
{
    const Etcdserverpb__AuthUserListResponse *list = NULL;
    host_check(h, ask_call(h, cluster->url, "Auth/UserList", NULL,
                           &etcdserverpb__auth_user_list_response__descriptor, &list));
    const char **users = xarena_calloc(h->arena, list->n_users + 1, sizeof(*users));
    for (size_t i = 0; i < list->n_users; i++) {
        users[i] = list->users[i];
    }
    LINKED_EACH (app, issued_newest(h->arena, (struct auth_names){users, cluster->roles})) {
        if (str_eq(app->application, flag_text(&h->flags, OPT_USER))) {
            return *app;
        }
    }
    return (struct issued){0};
}

static struct rights choose_rights(struct host *h, const struct target *cluster,
                                   const struct issued *newest)
{
    if (newest->user == NULL || flag(&h->flags, OPT_PREFIX)->changed ||
        flag(&h->flags, OPT_ROLE)->changed || flag(&h->flags, OPT_READ_ONLY)->changed) {
        return rights_of_flags(h);
    }
    if (newest->is_doubtful) {
        host_fail(h,
                  "%s has several users, and it is unknown which is the newest. Delete those that "
                  "are out of use, or give --prefix or --role.",
                  newest->application);
    }
    printf("It keeps the rights of %s.\n", newest->user);
    return rights_of_user(h, cluster, newest->user);
}

/* Creates the user and its role. The user comes first: if the command failed in between, a role
 * without its user would be taken for a revocation (notes.h). */
static void add_user(struct host *h, const struct target *cluster, const char *name,
                     const char *password, const struct rights *rights)
{
    Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
    Etcdserverpb__AuthUserAddRequest user = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    Etcdserverpb__AuthRoleGrantPermissionRequest allow =
        ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
    user.name = role.name = grant.user = allow.name = ASK_TEXT(name);
    user.password = ASK_TEXT(str_or(password, ""));
    user.options = &options;
    options.no_password = password == NULL;
    call(h, cluster, "Auth/UserAdd", &user.base);
    call(h, cluster, "Auth/RoleAdd", &role.base);
    for (size_t i = 0; i < rights->n_permissions; i++) {
        allow.perm = rights->permissions[i];
        call(h, cluster, "Auth/RoleGrantPermission", &allow.base);
    }
    STRINGS_EACH (granted, string_list_union(h->arena, STRINGS(name), rights->roles)) {
        grant.role = ASK_TEXT(*granted);
        call(h, cluster, "Auth/UserGrantRole", &grant.base);
    }
}

static const char *environment_of(struct host *h, const struct target *cluster, const char *out,
                                  const char *user, const char *password)
{
    struct arena *a = h->arena;
    const char *const rows[][2] = {
        {"ENDPOINTS", str_join(a, cluster->voter_urls, ",")},
        {"CACERT", path_join(a, out, "ca.pem")},
        {"CERT", path_join(a, out, "cert.pem")},
        {"KEY", path_join(a, out, "key.pem")},
        {"USER", password != NULL ? user : NULL},
        {"PASSWORD", password},
    };
    const char *text =
        str_printf(a, "# The files of the user %s. Correct the paths if you move them.\n", user);
    for (size_t i = 0; i < ARRAY_LEN(rows) && rows[i][1] != NULL; i++) {
        text =
            str_printf(a, "%sexport ETCDCTL_%s=%s\n", text, rows[i][0], shell_word(a, rows[i][1]));
    }
    return text;
}

/* Each invitation creates a user of its own, with a random suffix. So inviting the same name again
 * does not make a revoked certificate valid again. */
static void invite_application(struct host *h)
{
    struct arena *a = h->arena;
    check_application(h, flag_text(&h->flags, OPT_USER), flag_text(&h->flags, OPT_OUT));
    const char *out = host_full_path(h, flag_text(&h->flags, OPT_OUT));
    const struct target cluster = find_cluster(h);
    STRINGS_EACH (role, flag(&h->flags, OPT_ROLE)->list) {
        if (!str_in(*role, cluster.roles)) {
            host_fail(h, "there is no role %s", str_quote(a, *role));
        }
    }
    const struct issued newest = find_newest(h, &cluster);
    const struct rights rights = choose_rights(h, &cluster, &newest);
    if (!files_exist(out)) {
        host_check(h, make_parents(path_join(a, out, "env"), &h->ec));
        give_to_caller(h, out);
    }
    /* Check this now, so that no user is created whose files cannot be written. */
    if (access(path_join(a, out, "."), W_OK) != 0) {
        host_fail(h, "%s", file_error(a, "write into", out));
    }
    const char *user = str_printf(a, "%s+%s", flag_text(&h->flags, OPT_USER),
                                  random_hex(a, INVITATION_ID_DIGITS / 2));
    const char *password = rights.has_password ? random_hex(a, PASSWORD_BYTES) : NULL;
    add_user(h, &cluster, user, password, &rights);
    const struct credentials made = keys_issue_client(a, &h->cas, password == NULL ? user : NULL,
                                                      (int)flag_number(&h->flags, OPT_DAYS));
    /* ca.pem gets only the current CA, even while the old one is being replaced. So the application
     * does not go on trusting the old CA after the cluster has dropped it. */
    const char *const texts[] = {h->cas.client.certificate, made.certificate, made.key,
                                 environment_of(h, &cluster, out, user, password)};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        write_file(h, path_join(a, out, application_files[i]), texts[i]);
    }
    /* The note comes last, so that an interrupted invitation never counts as the newest. */
    int64_t end_s = pki_dates_of(slice_str(made.certificate)).until_s;
    host_check(h, ask_set_note(h, &cluster, NOTE_CERTIFICATE,
                               issued_text(a, user, end_s, newest.number + 1), true));
    char end[TIMESTAMP_BYTES];
    (void)timestamp_format(end_s * TIMESTAMP_SECOND, TIMESTAMP_SECONDS, end);
    printf("Wrote ca.pem, cert.pem, key.pem and env into %s, for the user %s.\n", out, user);
    if (rights.n_permissions + string_list_count(rights.roles) == 0) {
        printf("Without --prefix or --role, it may read the metrics, but no key.\n");
    }
    printf("Its certificate is valid until %.10s; invite it again before then.\n"
           "To revoke it, run: pintlectl user delete %s\n",
           end, user);
}

void up_invite_run(struct host *h)
{
    if (flag(&h->flags, OPT_USER)->changed && flag(&h->flags, OPT_NEW)->changed) {
        host_fail(h, "give either --user or --new");
    }
    if (flag(&h->flags, OPT_USER)->changed && host_has_operators_tls(h)) {
        host_fail(h, "this cluster has no CAs of its own, so use `pintlectl user add`, and have "
                     "your CA issue any certificate that the application needs");
    }
    if (flag(&h->flags, OPT_USER)->changed) {
        invite_application(h);
    } else {
        invite_hosts(h);
    }
}
