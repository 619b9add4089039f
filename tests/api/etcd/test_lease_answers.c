/* test_lease_answers.c - which requests a renewal answers, and in which order the answers leave. */
#include "api/etcd/lease_answers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"

struct stream {
    struct lease_answers answers;
    struct asked_lease *renewing[26];
    char sent[32];
    size_t n_sent;
};

static void record(struct lease_answers *all, const struct lease_answer *answer)
{
    struct stream *s = CONTAINER_OF(all, struct stream, answers);
    s->sent[s->n_sent++] = (char)('a' + answer->id);
}

/* A small letter asks for that lease, its capital ends the renewal, and ! lets answers overtake. */
static void play(struct stream *s, char event)
{
    struct asked_lease *lease = NULL;
    if (event == '!') {
        lease_answers_overtake(&s->answers, s->answers.last_answered);
    } else if (event >= 'a') {
        lease = lease_answers_ask(&s->answers, event - 'a');
    } else if (lease_answers_end(&s->answers, s->renewing[event - 'A'], OK, 1)) {
        lease = s->renewing[event - 'A'];
    }
    if (lease != NULL) {
        s->renewing[lease->id] = lease;
        lease_answers_begin(lease, 1);
    }
}

static void answers_leave_as_the_table_says(void **state)
{
    (void)state;
    static const struct {
        const char *claim, *events, *sent;
        bool are_held, are_sent;
    } rows[] = {
        {"answers keep the order of the requests", "abcCBA", "abc", false, true},
        {"an answer waits for an earlier one", "abB", "", true, false},
        {"a renewal answers no request that came after it began", "aaaA", "a", false, false},
        {"the next renewal answers all of those", "aaaAA", "aaa", false, true},
        {"an answer overtakes when it may", "abB!", "b", false, false},
        {"an overtaken request is answered at once", "abB!cA", "ba", false, false},
        {"a lease that was overtaken holds nothing back", "abB!abB", "bb", false, false},
        {"all its requests are still answered", "abB!aaAA", "baaa", false, true},
        {"afterwards it has its place again", "abB!AabB", "ba", true, false},
        {"requests behind the last answer keep their order", "abcdB!D", "b", true, false},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct stream s = {.answers.send = record};
        for (const char *event = rows[i].events; *event != '\0'; event++) {
            play(&s, *event);
        }
        if (!str_eq(s.sent, rows[i].sent) ||
            lease_answers_are_held(&s.answers) != rows[i].are_held ||
            lease_answers_are_sent(&s.answers) != rows[i].are_sent ||
            (lease_answers_bytes(&s.answers) == 0) != rows[i].are_sent) {
            fail_msg("%s: sent \"%s\"", rows[i].claim, s.sent);
        }
        lease_answers_deinit(&s.answers);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(answers_leave_as_the_table_says)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
