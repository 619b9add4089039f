/* views.h - clusters from a line of text, and plans as one. */
#ifndef TESTS_CLUSTER_HOSTS_VIEWS_H
#define TESTS_CLUSTER_HOSTS_VIEWS_H

#include "cluster/members/admit.h"

static inline void view_add_member(struct arena *a, struct cluster_view *view, const char *name,
                                   const char *marks)
{
    view->members[view->n_members++] = (struct store_member){
        .id = name,
        .name = strchr(marks, 'u') != NULL ? "" : name,
        .peer_url = str_printf(a, "https://%s:2380", name),
        .learner = strchr(marks, 'l') != NULL,
    };
}

/* A word for each server: its name, which is also its member's id, and then letters. The first
 * server decides, and leads.
 *
 *   l  a learner        d  down          x  marked as leaving    p  a plain server
 *   u  it has not run   g  no member     r  its name is barred   w  another member answers for it
 *   n  it has a Node    m  the Node that the record has seen is gone     h  it once had a Node
 *   o  it runs no node */
static inline struct cluster_view *view_of(struct arena *a, const char *servers)
{
    struct cluster_record *record = record_parse(
        a, slice_str("{\"id\":\"x\",\"serviceRanges\":\"10.96.0.0/16\",\"domain\":\"d\","
                     "\"podRanges\":\"10.244.0.0/16\"}"));
    struct cluster_view *view = xarena_calloc(a, 1, sizeof(*view));
    STRINGS_EACH (word, str_split(a, servers, ' ')) {
        const char *marks = *word + 1;
        struct server_view *seen = &view->servers[record->n_servers];
        struct server_entry *entry = record_add_server(a, record);
        entry->name = entry->member = str_printf(a, "%c", **word);
        entry->url = str_printf(a, "https://%s:6443", entry->name);
        entry->enrolled = strchr(marks, 'p') == NULL;
        entry->leaving = strchr(marks, 'x') != NULL;
        entry->runs_no_node = strchr(marks, 'o') != NULL;
        entry->node_uid = strpbrk(marks, "nm") != NULL ? entry->name : "";
        entry->node_ranges = strpbrk(marks, "nmh") != NULL ? record->pod_ranges : "";
        if (strchr(marks, 'g') == NULL) {
            view_add_member(a, view, entry->name, marks);
        }
        const struct server_report report = {
            .member = strchr(marks, 'w') != NULL ? "other" : entry->member, .has_leader = true};
        seen->report = strchr(marks, 'd') == NULL ? arena_dup(a, &report, sizeof(report)) : NULL;
        seen->node = (struct node_view){strchr(marks, 'n') != NULL ? NODE_PRESENT : NODE_ABSENT,
                                        entry->name, .has_role = true};
        const struct holder holder = holder_decode(a, entry->name, NULL);
        seen->holder = strchr(marks, 'r') != NULL ? holder_removed(a, &holder)
                                                  : arena_dup(a, &holder, sizeof(holder));
    }
    view->record = record;
    view->self = record->servers[0];
    view->peer_url = str_printf(a, "https://%s:2380", view->self.name);
    view->leads = true;
    return view;
}

static inline const char *action_text(struct arena *a, const struct membership_action *action)
{
    const char *text = "record";
    switch (action->kind) {
    case MEMBERSHIP_WRITE_RECORD:
        for (size_t i = 0; i < action->record->n_servers; i++) {
            const struct server_entry *entry = &action->record->servers[i];
            text = str_printf(a, "%s %s%s%s", text, entry->name, entry->leaving ? "x" : "",
                              entry->node_uid[0] != '\0' ? "n" : "");
        }
        return text;
    case MEMBERSHIP_WRITE_HOLDER:
        return action->holder->removed
                   ? str_printf(a, "%s %s", action->holder->barred ? "bar" : "unbar", action->name)
                   : str_printf(a, "give %s to %s%s", action->name, action->holder->key,
                                action->holder->joining ? " joining" : "");
    case MEMBERSHIP_ADD_LEARNER:
        return str_printf(a, "add %s", action->member);
    case MEMBERSHIP_PROMOTE:
        return str_printf(a, "promote %s", action->member);
    case MEMBERSHIP_MOVE_MEMBER:
        return str_printf(a, "move %s", action->member);
    case MEMBERSHIP_REMOVE_MEMBER:
        return str_printf(a, "remove %s", action->member);
    case MEMBERSHIP_DELETE_NODE:
        return str_printf(a, "delete %s", action->name);
    case MEMBERSHIP_LABEL_NODE:
        return str_printf(a, "label %s", action->name);
    }
    UNREACHABLE();
}

/* The code of a refusal, and the actions, with commas between them. */
static inline const char *plan_text(struct arena *a, int code, const struct membership_plan *plan)
{
    const char *text = code != 0 ? str_printf(a, "%d", code) : "";
    for (size_t i = 0; i < plan->n_actions; i++) {
        text = str_printf(a, "%s%s%s", text, text[0] != '\0' ? ", " : "",
                          action_text(a, &plan->actions[i]));
    }
    return text;
}

#define ASSERT_ROW(claim, got, wanted)                                                             \
    do {                                                                                           \
        const char *got_text = (got);                                                              \
        if (!str_eq(got_text, wanted)) {                                                           \
            fail_msg("%s: \"%s\", not \"%s\"", claim, got_text, wanted);                           \
        }                                                                                          \
    } while (0)

#endif
