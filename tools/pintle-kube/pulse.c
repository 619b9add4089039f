/* pulse.c - see pulse.h. */
#include "tools/pintle-kube/pulse.h"

#include "base/pulse_page.h"

static void beat(struct task *task, void *arg)
{
    const struct program *p = arg;
    struct pulse_page *page = pulse_page_map(PULSE_PAGE_FD);
    if (page == NULL) {
        return;
    }
    do {
        thread_pulse_beat(&page->pulse);
    } while (task_sleep(task, THREAD_PULSE_PERIOD_MS) && !p->stopping);
    atomic_store(&page->pulse.due_ms, 0); /* a stop may take long */
    pulse_page_unmap(&page);
}

void pulse_start(struct program *p)
{
    task_start(p->tasks, beat, p);
}
