/* wrap.h - lets a test stand between the engine and a function of a library.
 *
 * What        For each line of a test that begins with WRAP, tests/CMakeLists.txt has the linker
 *             send the program's calls of that function there. Calls within libraries stay.
 * Callers     tests/engine.   Thread  the caller's.
 */
#ifndef TESTS_ENGINE_WRAP_H
#define TESTS_ENGINE_WRAP_H

#define REAL(name) __real_##name
#define WRAP(name, type, ...)                                                                      \
    type REAL(name)(__VA_ARGS__);                                                                  \
    type __wrap_##name(__VA_ARGS__);                                                               \
    type __wrap_##name(__VA_ARGS__)

#endif
