/* judge.c - see judge.h. The commands assume the units and paths of the Debian packages. */
#include "recovery/diagnosis/judge.h"

#include <ctype.h>
#include <math.h>

#include "base/shell_word.h"
#include "base/string_list.h"
#include "base/url.h"

struct store_finding *judge_report(struct judge *j, struct store_finding finding)
{
    struct store_finding **link = &j->first;
    while (*link != NULL && (*link)->level <= finding.level) {
        link = &(*link)->next;
    }
    finding.commands = string_list_concat(j->arena, finding.commands, NULL);
    finding.next = *link;
    *link = memcpy(xarena_alloc(j->arena, sizeof(finding)), &finding, sizeof(finding));
    return *link;
}

bool judge_reports(const struct member_view *m, const char *kind)
{
    bool does = false;
    for (size_t i = 0; m != NULL && m->metrics != NULL && i < m->metrics->n_faults; i++) {
        does |= str_eq(m->metrics->faults[i].kind, kind);
    }
    return does;
}

/* Whether the member may fail to acknowledge a write. One that refuses only our login does not. */
static bool is_impaired(const struct member_view *m)
{
    return m->is_absent || m->reach == REACH_UNSTARTED || m->reach == REACH_RUNNING ||
           m->is_leaderless || m->unfit != FIT || m->joining.state == JOINING_COPYING;
}

/* With one or two voters, a restart costs the quorum even if all are up. Waiting would not change
 * that, so it is no obstacle. */
const char *judge_obstacle(struct judge *j, enum needs needs)
{
    if (needs != NEEDS_NOTHING && j->view->is_leaderless) {
        return "The next step needs a leader, so mend that first.";
    }
    const char *const *missing = NULL;
    EACH_MEMBER (m, j->view) {
        if (!m->is_learner && m != j->member && is_impaired(m)) {
            missing = string_list_with(j->arena, missing, m->name);
        }
    }
    bool stops_voter = needs == NEEDS_SPARE_VOTER && (j->member == NULL || !j->member->is_learner);
    if (!stops_voter || missing == NULL || j->view->n_voters == 0 ||
        string_list_count(missing) + 1 + j->view->quorum <= j->view->n_voters) {
        return NULL;
    }
    return TEXT("Stopping a voter would now cost the quorum, so first mend %s.",
                str_join(j->arena, missing, ", "));
}

void judge_add_step(struct judge *j, struct store_finding *f, enum needs needs, const char *text,
                    const char *const *commands)
{
    const char *obstacle = judge_obstacle(j, needs);
    f->fix = TEXT("%s%s%s", f->fix, f->fix[0] != '\0' ? " " : "", str_or(obstacle, text));
    f->commands = string_list_concat(j->arena, f->commands, obstacle == NULL ? commands : NULL);
}

static bool is_adopted(const struct member_view *m)
{
    return m->metrics != NULL && m->metrics->renews_certificates == 0;
}

bool judge_is_adopted(const struct judge *j)
{
    bool is = false;
    EACH_MEMBER (m, j->view) {
        is |= is_adopted(m);
    }
    return is;
}

/* A member that is down counts as etcd unless an adopted one knows better. */
bool judge_awaits_adoption(const struct judge *j, const struct member_view *m)
{
    if (m == NULL || !judge_is_adopted(j)) {
        return false;
    }
    bool awaits = true;
    EACH_MEMBER (other, j->view) {
        awaits &= !is_adopted(other) || metric_facts_peer(other->metrics, m->id).may_run_etcd;
    }
    return m->metrics != NULL ? isnan(m->metrics->renews_certificates) : awaits;
}

bool judge_has_unadopted(const struct judge *j)
{
    bool has = false;
    EACH_MEMBER (m, j->view) {
        has |= judge_awaits_adoption(j, m);
    }
    return has;
}

/* The name of the member's systemd unit. A member that is down cannot say whether it is etcd or
 * Pintle. Outside an adopted cluster, it is assumed to be the same as another member. */
static const char *unit(const struct judge *j)
{
    const struct metric_facts *metrics = j->member != NULL ? j->member->metrics : NULL;
    if (metrics == NULL && judge_is_adopted(j)) {
        return judge_awaits_adoption(j, j->member) ? "etcd" : "pintle";
    }
    EACH_MEMBER (m, j->view) {
        metrics = metrics != NULL ? metrics : m->metrics;
    }
    return metrics == NULL || metrics->is_pintle ? "pintle" : "etcd";
}

void judge_add_setting(struct judge *j, struct store_finding *f, const char *purpose,
                       const char *flag, const char *value, const char *last)
{
    char *variable = TEXT("ETCD_%s", flag);
    for (char *c = variable; *c != '\0'; c++) {
        *c = (char)(*c == '-' ? '_' : toupper(*c));
    }
    const char *text = TEXT("%s, run on %s:", purpose,
                            j->member != NULL ? "its host" : "one host after the other");
    const char *const *commands =
        STRINGS(TEXT("echo %s=%s | sudo tee -a /etc/default/%s", variable, value, unit(j)),
                judge_restart(j, true), last);
    const char *const *by_up = STRINGS(TEXT("sudo pintle up --%s=%s", flag, value), last);
    const char *const *only_last = STRINGS(last);
    const char *end = last != NULL ? ", and then run:" : ".";
    if (judge_is_pod(j)) {
        text = TEXT("%s, upgrade the chart with `--set-string env.%s=%s`%s", purpose, variable,
                    value, end);
        commands = only_last;
    } else if (judge_reports(j->member, "settings-differ")) {
        /* The member may have an override, and that would win over the flag of `pintle up`. */
        text = TEXT("%s, follow the fix for its settings%s", purpose, end);
        commands = only_last;
    } else if (judge_is_made_by_up(j)) {
        commands = by_up;
        text = j->member == NULL && judge_has_unadopted(j)
                   ? TEXT("%s, set %s and restart each member that is not adopted yet, and run "
                          "on the other hosts, all in turn:",
                          purpose, variable)
                   : text;
    }
    judge_add_step(j, f, NEEDS_SPARE_VOTER, text, commands);
}

/* Only the members of `pintle up` say whether they renew their certificates. */
bool judge_is_made_by_up(const struct judge *j)
{
    bool is = j->view->facts->is_on_host;
    EACH_MEMBER (m, j->view) {
        is |= m->metrics != NULL && !isnan(m->metrics->renews_certificates);
    }
    return is && !judge_awaits_adoption(j, j->member);
}

static const char *host_of(struct judge *j, const char *url)
{
    return str_of_slice(j->arena, url_split(slice_str(url)).host.name);
}

/* A line of kubectl for the member's pod, or NULL if it is no member of the chart. Such a member
 * has the name of its pod, and the host POD.SERVICE.NAMESPACE.svc.DOMAIN. */
static const char *kubectl(struct judge *j, const char *verb)
{
    const struct member_view *m = j->member != NULL ? j->member : j->view->best_informed;
    const char *const *parts = m != NULL ? str_split(j->arena, host_of(j, m->peer_url), '.') : NULL;
    if (m == NULL || string_list_count(parts) <= 3 || !str_eq(parts[0], m->name) ||
        !str_eq(parts[3], "svc")) {
        return NULL;
    }
    return TEXT("kubectl -n %s %s %s", shell_word(j->arena, parts[2]), verb,
                shell_word(j->arena, m->name));
}

bool judge_is_pod(struct judge *j)
{
    return kubectl(j, "") != NULL;
}

const char *judge_where(struct judge *j)
{
    return judge_is_pod(j) ? "" : j->member != NULL ? " on its host" : " on a member's host";
}

const char *judge_log(struct judge *j, const char *word)
{
    const char *logs = kubectl(j, "logs");
    if (logs != NULL) {
        return word != NULL ? TEXT("%s | grep %s", logs, word) : TEXT("%s --tail 50", logs);
    }
    return TEXT("sudo journalctl -u %s %s %s", unit(j), word != NULL ? "-g" : "-n",
                str_or(word, "50"));
}

const char *judge_restart(struct judge *j, bool waits)
{
    return str_or(kubectl(j, "delete pod"),
                  TEXT("sudo systemctl restart %s%s", waits ? "" : "--no-block ", unit(j)));
}

/* The invitation comes from the best informed member, or else from an adopted one. Its peer URL names
 * its host better than the address at which it was asked, which may be a tunnel's. */
const char *judge_join(struct judge *j)
{
    const struct member_view *m = j->view->best_informed;
    EACH_MEMBER (other, j->view) {
        m = judge_awaits_adoption(j, m) && is_adopted(other) && other->status != NULL ? other : m;
    }
    const char *host =
        m == NULL ? "MEMBER" : host_of(j, m->peer_url[0] != '\0' ? m->peer_url : m->address);
    return TEXT("ssh %s sudo pintle invite | sudo pintle up --join -", shell_word(j->arena, host));
}

const char *judge_ctl_at(struct judge *j, const char *const *addresses, const char *words)
{
    const struct store_facts *facts = j->view->facts;
    const char *list = NULL;
    STRINGS_EACH (address, addresses) {
        list = TEXT("%s%s%s", str_or(list, ""), list != NULL ? "," : "",
                    shell_word(j->arena, *address));
    }
    if (list == NULL) {
        return TEXT("%s %s", facts->command, words);
    }
    return facts->endpoint_form == FORM_FLAG
               ? TEXT("%s --endpoints %s %s", facts->command, list, words)
               : TEXT("env ETCDCTL_ENDPOINTS=%s %s %s", list, facts->command, words);
}

const char *judge_ctl(struct judge *j, const char *words)
{
    const struct member_view *m = j->view->best_informed;
    return judge_ctl_at(j, STRINGS(m != NULL ? m->address : NULL), words);
}

/* --cluster is shorter, but it would fail for a member that is left out here, and for an advertised
 * URL that does not answer. */
const char *judge_ctl_each(struct judge *j, const char *words, bool with_learners)
{
    const char *const *addresses = NULL;
    bool are_all = j->view->facts->n_members > 0 && !j->view->is_leaderless;
    EACH_MEMBER (m, j->view) {
        bool can = m->status != NULL && m->unfit != UNFIT_DISK && m->unfit != UNFIT_FULL &&
                   (with_learners || !m->is_learner);
        addresses = can ? string_list_with(j->arena, addresses, m->address) : addresses;
        are_all &= can;
    }
    for (size_t i = 0; i < j->view->facts->n_endpoints; i++) {
        const struct endpoint_facts *e = &j->view->facts->endpoints[i];
        are_all &= e->advertised[0] == '\0' || str_in(e->target, addresses);
    }
    return are_all || addresses == NULL ? judge_ctl(j, TEXT("%s --cluster", words))
                                        : judge_ctl_at(j, addresses, words);
}

const char *judge_unheard(struct judge *j)
{
    const char *const *names = NULL;
    EACH_MEMBER (m, j->view) {
        if (m->status == NULL && m->reach != REACH_UNSTARTED && m->reach != REACH_ASKING) {
            names = string_list_with(j->arena, names, m->name);
        }
    }
    return names != NULL ? str_join(j->arena, names, ", ") : NULL;
}
