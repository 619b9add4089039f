/* strict_locks.c - in all tests of the engine, unlocking a mutex that is not locked aborts.
 *
 * The C library lets that pass, so a missing lock would show only as a rare race.
 */
#include <errno.h>
#include <pthread.h>

#include "base/assert.h"
#include "wrap.h"

WRAP(pthread_mutex_unlock, int, pthread_mutex_t *mutex)
{
    ASSERT(pthread_mutex_trylock(mutex) == EBUSY);
    return REAL(pthread_mutex_unlock)(mutex);
}
