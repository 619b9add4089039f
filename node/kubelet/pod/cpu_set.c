/* cpu_set.c - cpuset(7)'s list format, and a best fit of domains and cores. */
#include "node/kubelet/pod/cpu_set.h"

bool cpu_set_parse(struct arena *a, const char *text, struct cpu_set *out)
{
    struct cpu_set set = {0};
    for (const char **part = str_split(a, str_trim(a, text), ','); *part != NULL; part++) {
        char *rest = str_trim(a, *part);
        const char *head = strsep(&rest, "-");
        int64_t first = 0;
        int64_t last = 0;
        if (!str_to_int(head, &first) || !str_to_int(rest != NULL ? rest : head, &last) ||
            first > last || last >= CPUS_MAX) {
            return false;
        }
        while (first <= last) {
            cpu_set_put(&set, (unsigned)first++);
        }
    }
    *out = set;
    return true;
}

struct cpu_set cpu_set_of(struct arena *a, const char *text)
{
    struct cpu_set set;
    return cpu_set_parse(a, text, &set) ? set : (struct cpu_set){0};
}

const char *cpu_set_text(struct arena *a, struct cpu_set set)
{
    struct bytes text = {0};
    for (unsigned cpu = 0; cpu < CPUS_MAX; cpu++) {
        if (!cpu_set_has(&set, cpu)) {
            continue;
        }
        if (cpu == 0 || !cpu_set_has(&set, cpu - 1)) {
            bytes_printf(&text, "%s%u", text.len > 0 ? "," : "", cpu);
        } else if (cpu + 1 == CPUS_MAX || !cpu_set_has(&set, cpu + 1)) {
            bytes_printf(&text, "-%u", cpu);
        }
    }
    return str_take_bytes(a, &text);
}

int64_t cpu_set_count(struct cpu_set set)
{
    int64_t n = 0;
    for (size_t i = 0; i < ARRAY_LEN(set.words); i++) {
        for (uint64_t word = set.words[i]; word != 0; word &= word - 1) {
            n++;
        }
    }
    return n;
}

struct cpu_set cpu_set_union(struct cpu_set x, struct cpu_set y)
{
    for (size_t i = 0; i < ARRAY_LEN(x.words); i++) {
        x.words[i] |= y.words[i];
    }
    return x;
}

struct cpu_set cpu_set_minus(struct cpu_set x, struct cpu_set y)
{
    for (size_t i = 0; i < ARRAY_LEN(x.words); i++) {
        x.words[i] &= ~y.words[i];
    }
    return x;
}

struct core {
    int32_t n_threads, n_free;
    int32_t n_wanted; /* of its free threads */
};

struct choice {
    struct cpu_topology topology;
    struct core *cores;
    int32_t *n_free_in_domain;
    int64_t n_lacking;
};

/* The fullest domain that has enough, or else the emptiest. */
static unsigned best_domain(const struct choice *c)
{
    unsigned best = c->topology.cpus[0].domain;
    for (size_t i = 0; i < c->topology.n; i++) {
        int64_t own = c->n_free_in_domain[c->topology.cpus[i].domain];
        int64_t held = c->n_free_in_domain[best];
        if (held < c->n_lacking ? own > held : own >= c->n_lacking && own < held) {
            best = c->topology.cpus[i].domain;
        }
    }
    return best;
}

enum pass { WHOLE_CORES, SPLIT_CORES, ANY_CORES };

static void take_from(struct choice *c, unsigned domain, enum pass pass)
{
    for (size_t i = 0; i < c->topology.n; i++) {
        struct core *core = &c->cores[c->topology.cpus[i].core];
        bool whole = core->n_free == core->n_threads;
        bool suits = pass == WHOLE_CORES ? whole && core->n_free <= c->n_lacking
                                         : pass == ANY_CORES || !whole;
        while (suits && c->topology.cpus[i].domain == domain && core->n_free > 0 &&
               c->n_lacking > 0) {
            core->n_free--;
            core->n_wanted++;
            c->n_lacking--;
        }
    }
}

struct cpu_set cpu_set_choose(struct arena *a, struct cpu_topology topology, struct cpu_set free,
                              int64_t n, bool whole_cores)
{
    struct choice c = {topology, xarena_calloc(a, CPUS_MAX, sizeof(*c.cores)),
                       xarena_calloc(a, CPUS_MAX, sizeof(*c.n_free_in_domain)), n};
    const struct cpu_place *end = topology.cpus + topology.n;
    for (const struct cpu_place *cpu = topology.cpus; cpu < end; cpu++) {
        c.cores[cpu->core].n_threads++;
        c.cores[cpu->core].n_free += cpu_set_has(&free, cpu->id);
    }
    for (const struct cpu_place *cpu = topology.cpus; cpu < end; cpu++) {
        bool split = c.cores[cpu->core].n_free < c.cores[cpu->core].n_threads;
        c.n_free_in_domain[cpu->domain] += cpu_set_has(&free, cpu->id) && !(whole_cores && split);
    }
    while (c.n_lacking > 0 && topology.n > 0 && c.n_free_in_domain[best_domain(&c)] > 0) {
        unsigned domain = best_domain(&c);
        take_from(&c, domain, WHOLE_CORES);
        if (!whole_cores) {
            take_from(&c, domain, SPLIT_CORES);
            take_from(&c, domain, ANY_CORES);
        }
        c.n_free_in_domain[domain] = 0;
    }
    struct cpu_set chosen = {0};
    for (const struct cpu_place *cpu = topology.cpus; cpu < end; cpu++) {
        if (cpu_set_has(&free, cpu->id) && c.cores[cpu->core].n_wanted-- > 0) {
            cpu_set_put(&chosen, cpu->id);
        }
    }
    return chosen;
}
