/* strict.h - the switch of the strict build, which is every build with AddressSanitizer.
 *
 * What        The sanitizer knows only the blocks of malloc. In the strict build, our allocators
 *             and pools therefore neither pack nor reuse memory, and a task suspends wherever it
 *             may. Limits and accounting stay as they are in a release.
 * Callers     whatever keeps memory for reuse. Prefer `if (STRICT_BUILD)` to `#if`, so that every
 *             build compiles both branches.
 * Thread      any.
 */
#ifndef BASE_STRICT_H
#define BASE_STRICT_H

#if defined(__SANITIZE_ADDRESS__)
#define STRICT_BUILD 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define STRICT_BUILD 1
#endif
#endif

#ifndef STRICT_BUILD
#define STRICT_BUILD 0
#endif

#endif
