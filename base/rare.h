/* rare.h - make rare states common in a test build, and record that they were reached.
 *
 * What        THRESHOLD gives a constant its real value and a tiny one. RARE marks a split, merge,
 *             spill, step limit or fallback. tests/tiny.cmake says which test programs get
 *             them. A release has the real values, and no code for the marks.
 * Callers     engine, wal and raft. tests/sim/marks fails if its runs miss a mark.
 * Thread      any.
 * Invariants  A threshold changes neither a stored format nor the result of applying an entry.
 *             Each mark has a name of its own, which is one string literal.
 */
#ifndef BASE_RARE_H
#define BASE_RARE_H

#ifdef PINTLE_TINY
#define THRESHOLD(real, tiny) (tiny)
#else
#define THRESHOLD(real, tiny) (real)
#endif

/* Append the name to the file $PINTLE_MARKS_FILE, if that variable is set. */
void rare_record(const char *name);

#ifdef PINTLE_MARKS
/* The flag is global so that each mark writes only once in a process. */
#define RARE_IF(condition, name)                                                                   \
    do {                                                                                           \
        static _Atomic _Bool rare_recorded;                                                        \
        if (!rare_recorded && (condition)) {                                                       \
            rare_recorded = 1;                                                                     \
            rare_record(name);                                                                     \
        }                                                                                          \
    } while (0)
#else
/* The condition is compiled but not evaluated, so it must have no side effects. */
#define RARE_IF(condition, name) ((void)sizeof(!(condition)))
#endif

#define RARE(name) RARE_IF(1, name)

#endif
