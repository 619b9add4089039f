/* rare.h - make rare states common in a test build, and record that they were reached.
 *
 * What        THRESHOLD gives a constant its real value and a tiny one. RARE marks a split, merge,
 *             spill, step limit or fallback. Only the programs of tests/tiny.cmake define
 *             PINTLE_TINY. All others get the real values, and no code for the marks.
 * Callers     engine, wal and raft. tests/sim/marks fails if its runs miss a mark.
 * Thread      any.
 * Invariants  A threshold changes neither a stored format nor the result of applying an entry.
 *             Each mark has a name of its own, which is one string literal.
 */
#ifndef BASE_RARE_H
#define BASE_RARE_H

#ifdef PINTLE_TINY

/* Defined in tests/sim/tiny/record.c. */
void rare_record(const char *name);

#define THRESHOLD(real, tiny) (tiny)
#define RARE_IF(condition, name)                                                                   \
    do {                                                                                           \
        static _Atomic _Bool recorded;                                                             \
        if (!recorded && (condition)) {                                                            \
            recorded = 1;                                                                          \
            rare_record(name);                                                                     \
        }                                                                                          \
    } while (0)

#else

#define THRESHOLD(real, tiny) (real)
/* The condition is compiled but not evaluated, so it must have no side effects. */
#define RARE_IF(condition, name) ((void)sizeof(!(condition)))

#endif

#define RARE(name) RARE_IF(1, name)

#endif
