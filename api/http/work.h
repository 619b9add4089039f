/* work.h - work on libuv's worker threads that does not hold up a shutdown.
 *
 * What        uv_queue_work for a struct loop. When the loop stops, work that has not begun is
 *             cancelled: its `done` runs with UV_ECANCELED. Work that has begun runs to its end.
 * Callers     api/etcd, api/store.
 * Thread      the loop's; `run` runs on a worker.
 */
#ifndef API_HTTP_WORK_H
#define API_HTTP_WORK_H

#include <uv.h>

#include "api/http/loop.h"

/* Borrows `work` until `done` has run. Defined in loop.c. */
void loop_queue_work(struct loop *l, uv_work_t *work, uv_work_cb run, uv_after_work_cb done);

#endif
