/* planted.c - one more controller for pintle-kube, with bugs that a Service sets off by its name. */
#include <stdlib.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "base/mem.h"
#include "controllers/frame/controller.h"
#include "tools/pintle-kube/controller_manager.h"

#define BLOCK_BYTES ((size_t)64 << 20)
#define CONTROLLERS_MAX 128u

/* NOLINTBEGIN: the linker chooses these names */
const struct controller *const *__real_controller_manager_select(struct program *p,
                                                                 const struct controller *extra);
const struct controller *const *__wrap_controller_manager_select(struct program *p,
                                                                 const struct controller *extra);
/* NOLINTEND */

static void *volatile last_block;

/* The blocks are never touched, so they take no memory. Without a limit, it gives up at the size
 * of the machine's. */
static void swell(void)
{
    struct sysinfo machine;
    ASSERT(sysinfo(&machine) == 0);
    uint64_t total = (machine.totalram + machine.totalswap) * machine.mem_unit;
    for (uint64_t taken = 0; taken < total + BLOCK_BYTES; taken += BLOCK_BYTES) {
        last_block = xalloc(BLOCK_BYTES);
    }
    _Exit(EXIT_FAILURE);
}

static void sync_service(struct sync *s)
{
    if (str_eq(s->name, "crash")) {
        __builtin_trap();
    }
    if (str_eq(s->name, "swell")) {
        swell();
    }
    for (volatile bool loops = str_eq(s->name, "loop"); loops;) {
    }
    for (volatile bool waits = str_eq(s->name, "wait"); waits;) {
        (void)pause();
    }
}

static void on_changed(struct sync *s, const struct val *before, const struct val *after)
{
    if (after != NULL) {
        ASSERT(!str_eq(meta_name(after), "change"));
        sync_enqueue_object(s, before, after);
    }
}

static const struct controller_watch watches[] = {{KUBE_RESOURCE(services), on_changed}, {0}};
static const struct controller planted = {
    .name = "planted-controller", .watches = watches, .sync = sync_service};

const struct controller *const *__wrap_controller_manager_select(struct program *p,
                                                                 const struct controller *extra)
{
    const struct controller **all = xarena_calloc(p->arena, CONTROLLERS_MAX, sizeof(*all));
    size_t n = 0;
    for (const struct controller *const *c = __real_controller_manager_select(p, extra); *c != NULL;
         c++) {
        ASSERT(n + 2 < CONTROLLERS_MAX);
        all[n++] = *c;
    }
    all[n] = &planted;
    return all;
}
