/* switch.h - switches one mutant of a sample on.
 *
 * What        tests/mutants/sample compiles all of its mutants into one copy of the tree. The
 *             variable PINTLE_MUTANT has the number of the one that is on. If PINTLE_REACHED names
 *             a folder, each mutant that would have had an effect leaves its number there.
 * Callers     the code that tests/mutants/changes.py writes.   Thread  any.
 */
#ifndef TESTS_MUTANTS_SWITCH_H
#define TESTS_MUTANTS_SWITCH_H

/* What a switch does to the code must not end the build. */
#pragma GCC system_header
#pragma GCC diagnostic ignored "-Wsign-compare"
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"
#pragma GCC diagnostic ignored "-Wnonnull"
#pragma GCC diagnostic ignored "-Wstringop-overflow"
#pragma GCC diagnostic ignored "-Wuse-after-free"

_Bool mutant_is_on(int number);

/* `<` and `<=` differ only for equal operands. Adding 0 promotes a bit-field. */
#define MUTANT_BOUNDARY(number, left, compare, right)                                              \
    __extension__({                                                                                \
        __auto_type left_##number = (left) + 0;                                                    \
        __auto_type right_##number = (right) + 0;                                                  \
        (left_##number compare right_##number) !=                                                  \
            (left_##number == right_##number && mutant_is_on(number));                             \
    })

#endif
