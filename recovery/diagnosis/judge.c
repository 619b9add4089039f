/* judge.c - see judge.h. The commands assume the units and paths of the Debian packages. */
#include "recovery/diagnosis/judge.h"

#include "base/shell_word.h"
#include "base/string_list.h"
#include "base/url.h"

void judge_report(struct judge *j, struct store_finding finding)
{
    struct store_finding **link = &j->first;
    while (*link != NULL && (*link)->level <= finding.level) {
        link = &(*link)->next;
    }
    finding.commands = string_list_concat(j->arena, finding.commands, NULL);
    finding.next = *link;
    *link = memcpy(xarena_alloc(j->arena, sizeof(finding)), &finding, sizeof(finding));
}

/* The name of the member's systemd unit. A member that is down cannot say whether it is etcd or
 * Pintle, so it is assumed to be the same as another member. */
const char *judge_unit(const struct judge *j)
{
    const struct metric_facts *metrics = j->member != NULL ? j->member->metrics : NULL;
    EACH_MEMBER (m, j->view) {
        metrics = metrics != NULL ? metrics : m->metrics;
    }
    return metrics == NULL || metrics->is_pintle ? "pintle" : "etcd";
}

/* Whether `pintle up` has set up the cluster. Its members renew their own certificates, so any
 * member's metrics can show that. */
bool judge_is_made_by_up(const struct judge *j)
{
    bool renews = j->view->facts->is_on_host;
    EACH_MEMBER (m, j->view) {
        renews |= m->metrics != NULL && m->metrics->renews_certificates > 0;
    }
    return renews;
}

/* The command that joins the host on which it runs to this cluster, with an invitation from the
 * best informed member. */
const char *judge_join(struct judge *j)
{
    const struct member_view *best_informed = j->view->best_informed;
    const char *host =
        best_informed != NULL
            ? str_of_slice(j->arena, url_split(slice_str(best_informed->address)).host.name)
            : "MEMBER";
    return TEXT("ssh %s sudo pintle invite | sudo pintle up --join -", shell_word(j->arena, host));
}

/* A command line of pintlectl. It addresses the best informed member, because the endpoints that
 * the user gave may be dead, or belong to another cluster that the command would harm. */
const char *judge_ctl(struct judge *j, const char *words)
{
    const struct store_facts *facts = j->view->facts;
    if (facts->endpoint_form == FORM_DEFAULT || j->view->best_informed == NULL) {
        return TEXT("%s %s", facts->command, words);
    }
    const char *address = shell_word(j->arena, j->view->best_informed->address);
    return facts->endpoint_form == FORM_FLAG
               ? TEXT("%s --endpoints %s %s", facts->command, address, words)
               : TEXT("env ETCDCTL_ENDPOINTS=%s %s %s", address, facts->command, words);
}
