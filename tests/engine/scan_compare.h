/* scan_compare.h - does an engine hold what a scan of its store would rebuild?
 *
 * Callers     tests/engine and tests/sim, after a start from a saved index.   Thread  the test's.
 */
#ifndef TESTS_ENGINE_SCAN_COMPARE_H
#define TESTS_ENGINE_SCAN_COMPARE_H

#include "engine/engine.h"

/* Opens a second engine on the same store, and names the first thing that differs. NULL: nothing
 * does. `e` has applied no entry since it was opened. */
const char *scan_compare(struct engine *e);

#endif
