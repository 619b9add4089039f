/* settings.c - the member's settings, as the server's own variables; see host.h. */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env_file.h"
#include "base/ip.h"
#include "base/shell_word.h"
#include "base/string_list.h"
#include "base/url.h"
#include "tools/cli/text.h"
#include "tools/lib/report/settings.h"
#include "tools/pintle/flag_table.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/trial.h"

#define NAME_BYTES_MAX 63u

/* --- lists --- */

/* The settings file is read by systemd, by shells and by release 0.7. A value is refused if it has
 * characters that those could read differently. */
void host_set(struct host *h, const char *name, const char *value)
{
    for (const char *c = value; *c != '\0'; c++) {
        if (iscntrl((unsigned char)*c) || *c == '\'' || str_starts(c, " #")) {
            host_fail(h, "the value of --%s cannot hold a control character, \"'\" or \" #\"",
                      name);
        }
    }
    if (env_file_parse(h->arena, slice_str(str_printf(h->arena, "A='%s'", value))).problem !=
        NULL) {
        host_fail(h, "the value of --%s is not UTF-8, so systemd would ignore all settings", name);
    }
    h->settings = setting_with(h->arena, h->settings, name, value);
}

const char *host_setting(const struct host *h, const struct flag_key *key)
{
    return str_or(setting_in(h->overrides, key->name),
                  str_or(setting_in(h->settings, key->name), ""));
}

const char *host_file(const struct host *h, const struct flag_key *key)
{
    return host_setting(h, key)[0] != '\0' ? host_setting(h, key) : NULL;
}

const struct flag_value *host_given(const struct host *h, const char *name)
{
    size_t i = 0;
    return flags_find(&h->flags, name, &i) && h->flags.values[i].changed ? &h->flags.values[i]
                                                                         : NULL;
}

const char *host_url(struct host *h, const struct flag_key *key)
{
    const char *urls = host_setting(h, key);
    return str_trim(h->arena, str_of_slice(h->arena, slice_of(urls, strcspn(urls, ","))));
}

const char **host_peer_urls(struct host *h)
{
    const char **urls = str_split(h->arena, host_setting(h, OPT_INITIAL_ADVERTISE_PEER_URLS), ',');
    for (const char **url = urls; *url != NULL; url++) {
        *url = str_trim(h->arena, *url);
    }
    qsort(urls, string_list_count(urls), sizeof(*urls), string_list_order);
    return urls;
}

/* --- files --- */

const char *const *host_read_settings(struct host *h, const char *path, bool *has_lines)
{
    const char *error = NULL;
    const struct slice text = file_read(h->arena, path, &error);
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
    struct settings file = {.arena = h->arena,
                            .tables = (const struct flag *const[]){flag_table, NULL}};
    const char *problem = settings_read_variables(&file, text);
    if (problem != NULL) {
        h->settings_problem = str_printf(h->arena, "%s: %s.", path, problem);
    }
    *has_lines = file.n + file.n_left_out > 0;
    const char *const *list = NULL;
    for (const struct setting *s = file.items; s < file.items + file.n; s++) {
        list = setting_with(h->arena, list, s->name, s->value);
    }
    return list;
}

void host_export_bucket_keys(struct host *h)
{
    const char *unread = NULL; /* host_read_settings has reported it */
    const struct env_file file =
        env_file_parse(h->arena, file_read(h->arena, h->overrides_file, &unread));
    STRINGS_EACH (variable, file.variables) {
        const char *name = str_of_slice(h->arena, slice_of(*variable, strcspn(*variable, "=")));
        if (str_starts(name, "AWS_")) { /* if this fails, the bucket's refusal is reported */
            (void)setenv(name, env_file_get(&file, name), false);
        }
    }
}

/* "ETCD_DATA_DIR" for "data-dir=...". */
static const char *variable_of(struct arena *a, const char *setting)
{
    char *name = str_printf(a, "ETCD_%.*s", (int)strcspn(setting, "="), setting);
    for (char *c = name; *c != '\0'; c++) {
        *c = (char)(*c == '-' ? '_' : toupper((unsigned char)*c));
    }
    return name;
}

const char *host_settings_text(struct host *h)
{
    struct bytes text = {0};
    bytes_printf(&text, "# `pintle up` writes this file. Put your own settings into %s.\n",
                 h->overrides_file);
    STRINGS_EACH (setting, h->settings) {
        bytes_printf(&text, "%s='%s'\n", variable_of(h->arena, *setting),
                     strchr(*setting, '=') + 1);
    }
    return str_take_bytes(h->arena, &text);
}

const char *const *host_variables(struct host *h)
{
    const char *const *variables = NULL;
    STRINGS_EACH (setting, string_list_concat(h->arena, h->settings, h->overrides)) {
        variables = setting_with(h->arena, variables, variable_of(h->arena, *setting),
                                 strchr(*setting, '=') + 1);
    }
    return variables;
}

const char *const *host_shared_settings(struct host *h)
{
    const char *const *shared = NULL;
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        const char *value = str_or(shared_saved_form(f, setting_in(h->overrides, f->name)),
                                   setting_in(h->settings, f->name));
        shared = value != NULL ? setting_with(h->arena, shared, f->name, value) : shared;
    }
    return shared;
}

/* --- choosing --- */

static const char *host_in(struct host *h, const struct flag_key *key)
{
    return str_of_slice(h->arena, url_split(slice_str(host_url(h, key))).host.name);
}

static const char *port_in(struct host *h, const struct flag_key *key)
{
    return str_of_slice(h->arena, url_split(slice_str(host_url(h, key))).host.port);
}

static bool is_name(const char *text, size_t len_max)
{
    size_t len = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    return isalnum((unsigned char)text[0]) && text[len] == '\0' && len <= len_max;
}

void host_set_name(struct host *h, const char *name)
{
    /* An adopted member keeps the name that etcd has accepted. */
    const char *saved = setting_in(h->saved, OPT_NAME->name);
    if (!is_name(name, NAME_BYTES_MAX) && (saved == NULL || !str_eq(name, saved))) {
        host_fail(
            h,
            "%s is no name for a member. Give --name up to %u letters, digits, '.', '_' and '-'.",
            str_quote(h->arena, name), NAME_BYTES_MAX);
    }
    host_set(h, OPT_NAME->name, name);
}

static void check_address(struct host *h, const struct flag_key *key, const char *address)
{
    struct ip ip;
    if (ip_parse(slice_str(address), &ip)
            ? ip_is_unspecified(&ip) || ip.leading_zeros
            : !is_name(address + (key != OPT_ADDRESS && str_starts(address, "*.") ? 2 : 0), 253)) {
        host_fail(h, "--%s takes a host's IP address or DNS name, without a port, and not %s",
                  key->name, str_quote(h->arena, address));
    }
}

/* An adopted member may have several URLs, with and without TLS, and keeps them all. Those whose host
 * is in `old` get `address`. Those with the port of the first one get `port`, unless that is 0. */
static void move_urls(struct host *h, const struct flag_key *key, const char *const *old,
                      const char *address, int64_t port)
{
    struct arena *a = h->arena;
    const char **urls = str_split(a, str_or(setting_in(h->settings, key->name), ""), ',');
    const struct slice first_port = url_split(slice_str(str_or(urls[0], ""))).host.port;
    for (const char **url = urls; *url != NULL; url++) {
        const struct url parts = url_split(slice_str(str_trim(a, *url)));
        const char *name = str_of_slice(a, parts.host.name);
        bool moves = str_in(name, old) && !str_eq(name, address);
        bool takes_port = port != 0 && slice_eq(parts.host.port, first_port);
        int64_t own_port = 0;
        if ((moves || takes_port) && str_to_int(str_of_slice(a, parts.host.port), &own_port)) {
            *url =
                str_printf(a, "%s://%s", str_of_slice(a, parts.scheme),
                           str_host_port(a, moves ? address : name, takes_port ? port : own_port));
        }
    }
    if (setting_in(h->settings, key->name) != NULL) {
        host_set(h, key->name, str_join(a, urls, ","));
    }
}

static void choose_url(struct host *h, const struct flag_key *port_flag,
                       const struct flag_key *advertised, const struct flag_key *listening,
                       const char *const addresses[2])
{
    int64_t port = flag_number(&h->flags, port_flag);
    if (!flag(&h->flags, port_flag)->changed && setting_in(h->saved, advertised->name) != NULL) {
        (void)str_to_int(port_in(h, advertised), &port); /* a damaged URL gets the default */
    }
    if (port < 1 || port > UINT16_MAX) {
        host_fail(h, "--%s takes a number from 1 to 65535", port_flag->name);
    }
    const char *scheme = certificates_invited_scheme(h, advertised);
    if (scheme == NULL && host_has_operators_tls(h) &&
        setting_in(h->settings, advertised->name) != NULL) {
        const char *const old[] = {host_in(h, OPT_INITIAL_ADVERTISE_PEER_URLS),
                                   host_in(h, OPT_LISTEN_PEER_URLS)};
        bool moves = !str_eq(old[0], addresses[0]);
        port = flag(&h->flags, port_flag)->changed ? port : 0;
        move_urls(h, advertised, STRINGS(old[0]), addresses[0], port);
        move_urls(h, listening, STRINGS(old[1], moves ? old[0] : NULL), addresses[1], port);
        return;
    }
    scheme = str_or(scheme, "https");
    host_set(h, advertised->name,
             str_printf(h->arena, "%s://%s", scheme, str_host_port(h->arena, addresses[0], port)));
    host_set(h, listening->name,
             str_printf(h->arena, "%s://%s", scheme, str_host_port(h->arena, addresses[1], port)));
}

static void choose_urls(struct host *h, const char *found)
{
    const char *addresses[2];
    host_choose_addresses(h, found, addresses);
    if (!h->is_adopted || flag(&h->flags, OPT_ADDRESS)->changed) {
        check_address(h, OPT_ADDRESS, addresses[0]);
    }
    choose_url(h, OPT_CLIENT_PORT, OPT_ADVERTISE_CLIENT_URLS, OPT_LISTEN_CLIENT_URLS, addresses);
    choose_url(h, OPT_PEER_PORT, OPT_INITIAL_ADVERTISE_PEER_URLS, OPT_LISTEN_PEER_URLS, addresses);
}

/* Sets the settings that every member of `pintle up` has, and that no flag changes. The addresses
 * in peer certificates are not verified. Every host that has such a certificate also has the CA's
 * key, and could issue one for any address. So the check would protect nothing, and would only shut
 * out hosts with several addresses. */
static void set_fixed(struct host *h)
{
    const struct {
        const struct flag_key *key;
        const char *value, *file;
    } rows[] = {
        {OPT_DATA_DIR, .value = h->data_dir},
        {OPT_STATE_DIR, .value = h->state_dir},
        {OPT_INITIAL_CLUSTER_STATE, .value = "existing"},
        {OPT_MAX_LEARNERS, .value = HOST_LEARNERS_MAX},
        {OPT_CERT_FILE, .file = STATE_SERVER ".crt"},
        {OPT_KEY_FILE, .file = STATE_SERVER ".key"},
        {OPT_TRUSTED_CA_FILE, .file = STATE_CLIENT_CA},
        {OPT_CLIENT_CERT_AUTH, .value = "true"},
        {OPT_PEER_CERT_FILE, .file = STATE_PEER ".crt"},
        {OPT_PEER_KEY_FILE, .file = STATE_PEER ".key"},
        {OPT_PEER_TRUSTED_CA_FILE, .file = STATE_PEER_CA},
        {OPT_PEER_CLIENT_CERT_AUTH, .value = "true"},
        {OPT_PEER_SKIP_CLIENT_SAN_VERIFICATION, .value = "true"},
    };
    const size_t n_without_cas = 3;
    for (size_t i = 0; i < (host_has_operators_tls(h) ? n_without_cas : ARRAY_LEN(rows)); i++) {
        host_set(h, rows[i].key->name,
                 rows[i].file != NULL ? path_join(h->arena, h->state_dir, rows[i].file)
                                      : rows[i].value);
    }
}

/* Sets the settings that all members share. Only the flags of up_shared_flags are taken from a
 * note or an invitation, so neither can make this host write to a path of its choice. */
static void choose_shared(struct host *h, const char *const *invited)
{
    for (const struct flag *f = up_shared_flags; f->name != NULL; f++) {
        const struct flag_value *given = flag_by_name(&h->flags, f->name);
        const char *value =
            str_or(setting_in(invited, f->name),
                   str_or(setting_in(h->saved, f->name), shared_saved_form(f, f->preset)));
        /* A note also lists the flags that are off. Saving those would restart the member. */
        bool is_left_out = f->preset == NULL && setting_in(h->saved, f->name) == NULL &&
                           str_in(str_or(value, ""), STRINGS("", "false"));
        if (given->changed) {
            host_set(h, f->name, shared_saved_form(f, shared_flag_text(h->arena, f, given)));
        } else if (!is_left_out) {
            host_set(h, f->name, value);
        }
    }
    /* The server refuses --snapshot-archive-log without a schedule. So when the operator turns the
     * schedule off or back on, and says nothing about the archive, the archive follows. */
    if (flag(&h->flags, OPT_SNAPSHOT_SCHEDULE)->changed &&
        !flag(&h->flags, OPT_SNAPSHOT_ARCHIVE_LOG)->changed &&
        (flag_text(&h->flags, OPT_SNAPSHOT_SCHEDULE)[0] == '\0' ||
         str_or(setting_in(h->inherited, OPT_SNAPSHOT_SCHEDULE->name), "6h")[0] == '\0')) {
        host_set(h, OPT_SNAPSHOT_ARCHIVE_LOG->name,
                 flag_text(&h->flags, OPT_SNAPSHOT_SCHEDULE)[0] != '\0' ? "true" : "false");
    }
}

void host_choose_settings(struct host *h, const char *const *invited, const char *address)
{
    h->settings = h->saved;
    const char *name = str_or(setting_in(h->saved, OPT_NAME->name), host_find_name(h));
    host_set_name(h, flag(&h->flags, OPT_NAME)->changed ? flag_text(&h->flags, OPT_NAME) : name);
    certificates_choose(h);
    choose_urls(h, address);
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_TLS_SAN, OPT_SHARED_TLS_SAN)) {
        STRINGS_EACH (san, flag(&h->flags, *key)->list) {
            check_address(h, *key, *san);
        }
    }
    set_fixed(h);
    const char *backups = flag_text(&h->flags, OPT_SNAPSHOT_DIR);
    if (backups[0] != '\0') {
        host_set(h, OPT_SNAPSHOT_DIR->name, host_full_path(h, backups));
    } else if (setting_in(h->saved, OPT_SNAPSHOT_DIR->name) == NULL) {
        host_set(h, OPT_SNAPSHOT_DIR->name,
                 h->is_system ? SYSTEM_BACKUPS : str_printf(h->arena, "%s-backups", h->data_dir));
    }
    h->inherited =
        h->saved == NULL && invited == NULL
            ? NULL
            : string_list_concat(h->arena, string_list_concat(h->arena, h->saved, invited),
                                 h->overrides);
    choose_shared(h, invited);
    /* The choice of plain backups ends with its use. Otherwise it would permit plain uploads long
     * after, when the recipients are dropped by mistake, or another bucket is named. */
    const char *url = OPT_SNAPSHOT_URL->name;
    bool is_other_bucket =
        !flag(&h->flags, OPT_SNAPSHOT_UNENCRYPTED)->changed &&
        !str_eq(str_or(setting_in(h->settings, url), ""),
                str_or(setting_in(invited, url), str_or(setting_in(h->saved, url), "")));
    if (setting_in(h->settings, OPT_SNAPSHOT_UNENCRYPTED->name) != NULL &&
        (is_other_bucket || host_setting(h, OPT_SNAPSHOT_RECIPIENTS)[0] != '\0' ||
         host_setting(h, OPT_SNAPSHOT_URL)[0] == '\0')) {
        host_set(h, OPT_SNAPSHOT_UNENCRYPTED->name, "false");
    }
}

/* --- checking --- */

static void check_listener(struct host *h, const struct flag_key *key)
{
    const char *url = host_setting(h, key);
    bool is_new = !str_eq(url, str_or(setting_in(h->saved, key->name), "")) &&
                  setting_in(h->overrides, key->name) == NULL;
    int error = is_new ? own_address_bind_error(host_in(h, key), port_in(h, key)) : 0;
    bool is_own_port = false; /* the member itself may hold it, under its old settings */
    FLAG_KEYS_EACH (old, FLAG_KEYS(OPT_LISTEN_CLIENT_URLS, OPT_LISTEN_PEER_URLS)) {
        is_own_port |= str_ends(str_or(setting_in(h->saved, (*old)->name), ""),
                                str_printf(h->arena, ":%s", port_in(h, key)));
    }
    if (error == EADDRINUSE && !is_own_port) {
        host_fail(
            h, "another program listens at %s. Stop it, or choose --client-port and --peer-port.",
            url_address(url));
    }
    if (error != 0 && error != EADDRINUSE) {
        host_fail(h,
                  "cannot listen at %s: %s. Correct --address, or behind NAT add --listen-address.",
                  url_address(url), strerror(error));
    }
}

/* The URL of the bucket if `settings` have neither recipients nor the choice of plain backups for
 * it, and otherwise "". */
static const char *unprotected_bucket(const char *const *settings)
{
    const char *choice = str_or(setting_in(settings, OPT_SNAPSHOT_UNENCRYPTED->name), "");
    const char *recipients = str_or(setting_in(settings, OPT_SNAPSHOT_RECIPIENTS->name), "");
    bool is_chosen = false;
    struct err_ctx why;
    if (recipients[0] != '\0' || (text_bool(choice, &is_chosen, &why) == OK && is_chosen)) {
        return "";
    }
    return str_or(setting_in(settings, OPT_SNAPSHOT_URL->name), "");
}

/* Refuses a bucket that this command would leave unprotected. One that was so before passes, since
 * the backups of a cluster of 0.7 must go on. Its member uploads only if it finds plain backups
 * there, and reports a fault. */
static void check_bucket(struct host *h)
{
    const char *url = unprotected_bucket(string_list_concat(h->arena, h->settings, h->overrides));
    if (url[0] != '\0' && !str_eq(url, unprotected_bucket(h->inherited))) {
        host_fail(h, "backups hold every value. Run `age-keygen -o FILE` on another host, and give "
                     "its public key to --snapshot-recipients. To upload them in the clear, add "
                     "--snapshot-unencrypted.");
    }
}

void host_check_values(struct host *h)
{
    const char *obstacle = h->is_service ? host_ask_service(h, TRIAL_START, h->state_dir)
                                         : trial_answer(h->arena, TRIAL_VALUES, h->state_dir,
                                                        (char **)(uintptr_t)host_variables(h));
    if (obstacle[0] != '\0') {
        host_fail(h, "the member would refuse its settings%s: %s",
                  h->is_service ? ", with the user and the sandbox of " HOST_UNIT : "", obstacle);
    }
    check_bucket(h);
}

void host_check_settings(struct host *h)
{
    if (h->settings_problem != NULL) {
        host_fail(h, "%s", h->settings_problem);
    }
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_CONFIG_FILE, OPT_STATE_DIR, OPT_FORCE_NEW_CLUSTER)) {
        if (setting_in(h->overrides, (*key)->name) != NULL) {
            host_fail(h, "%s sets %s, which does not go with `pintle up`; remove that line",
                      h->overrides_file, variable_of(h->arena, (*key)->name));
        }
    }
    for (const struct flag *f = flag_table; !h->is_service && f->name != NULL; f++) {
        const char *variable = variable_of(h->arena, f->name);
        if (getenv(variable) != NULL && !str_eq(f->name, "version")) {
            host_fail(h,
                      "%s is set, and later commands would not see it. Unset it. Once the host is "
                      "a member, such settings go into %s.",
                      variable, h->overrides_file);
        }
    }
    if (!h->is_service) {
        host_check_values(h);
    }
    if (str_eq(host_url(h, OPT_LISTEN_CLIENT_URLS), host_url(h, OPT_LISTEN_PEER_URLS))) {
        host_fail(h, "clients and peers need different ports; see --client-port and --peer-port");
    }
    host_check_address(h);
    check_listener(h, OPT_LISTEN_CLIENT_URLS);
    check_listener(h, OPT_LISTEN_PEER_URLS);
    if (h->is_service) { /* this tries the listeners too, but has less advice about them */
        host_check_values(h);
    }
    certificates_check(h);
    host_check_needs(h);
}

bool host_has_changes(struct host *h)
{
    struct host_record next = h->record;
    next.cas = h->cas;
    next.shared = h->shared;
    next.former_addresses = host_former_addresses(h, &h->record);
    if (flag(&h->flags, OPT_TLS_SAN)->changed) {
        next.tls_sans = flag(&h->flags, OPT_TLS_SAN)->list;
    }
    return h->record.phase < PHASE_ADDED ||
           !file_holds(h->settings_file, slice_str(host_settings_text(h))) ||
           !str_eq(host_record_text(h->arena, &next), host_record_text(h->arena, &h->record));
}

static void print_choice(struct host *h, const char *name, const char *value)
{
    const char *note =
        setting_in(h->overrides, name) == NULL
            ? ""
            : str_printf(h->arena, "   (from %s, which overrides the flag)", h->overrides_file);
    if (str_eq(name, OPT_SNAPSHOT_URL->name)) { /* the rest may hold credentials */
        const struct url url = url_split(slice_str(value));
        value = str_printf(h->arena, "s3://%s...", str_of_slice(h->arena, url.host.whole));
    }
    if (str_eq(name, OPT_AUTO_COMPACTION_RETENTION->name) &&
        str_eq(value, SAVED_RETENTION_DEFAULT)) {
        value = RETENTION_AUTO;
    }
    printf("  --%s=%s%s\n", name, shell_word(h->arena, value), note);
}

void host_print_choices(struct host *h)
{
    bool is_operators = host_has_operators_tls(h);
    if (is_operators) {
        printf("The client port has %s, and the peer port has %s. `pintlectl auth status` tells "
               "whether authentication is on.\n",
               certificates_describe(h, false), certificates_describe(h, true));
    }
    if (h->is_dry_run) {
        printf("This host would have these choices:\n");
    } else {
        printf("This host %skeeps these choices. Flags of `pintle up` change them.\n",
               is_operators ? "" : "has mutual TLS and authentication, and ");
    }
    print_choice(h, OPT_NAME->name, host_setting(h, OPT_NAME));
    print_choice(h, OPT_ADDRESS->name, host_in(h, OPT_INITIAL_ADVERTISE_PEER_URLS));
    print_choice(h, OPT_CLIENT_PORT->name, port_in(h, OPT_ADVERTISE_CLIENT_URLS));
    print_choice(h, OPT_PEER_PORT->name, port_in(h, OPT_INITIAL_ADVERTISE_PEER_URLS));
    FLAG_KEYS_EACH (key, FLAG_KEYS(OPT_DATA_DIR, OPT_STATE_DIR, OPT_SNAPSHOT_DIR)) {
        print_choice(h, (*key)->name, host_setting(h, *key));
    }
    for (const struct flag *f = up_tls_flags; is_operators && f->name != NULL; f++) {
        const char *value =
            str_or(setting_in(h->overrides, f->name), setting_in(h->settings, f->name));
        if (value != NULL && value[0] != '\0') {
            print_choice(h, f->name, value);
        }
    }
    STRINGS_EACH (setting, host_shared_settings(h)) {
        const char *value = strchr(*setting, '=') + 1;
        const char *name = str_of_slice(h->arena, slice_of(*setting, strcspn(*setting, "=")));
        if (value[0] != '\0' || str_eq(name, OPT_SNAPSHOT_SCHEDULE->name)) {
            print_choice(h, name, value);
        }
    }
    STRINGS_EACH (name, shared_names_of(h->arena, shared_newest(h->record.shared))) {
        print_choice(h, SHARED_NAMES, *name);
    }
    host_print_address(h);
}
