/* recorder.h - from notes to Event objects.
 *
 * What        A repeated note raises the count of its event. Many notes with one reason about one
 *             object are combined, and each object has a budget. The numbers are client-go's.
 * Callers     the manager.
 * Thread      the manager's.
 * Invariants  Events are best effort: a failed write is not retried until the note repeats.
 */
#ifndef CONTROLLERS_FRAME_RECORDER_H
#define CONTROLLERS_FRAME_RECORDER_H

#include "controllers/frame/controller.h"
#include "controllers/frame/token_bucket.h"

/* How many events and budgets of objects are remembered. Beyond that the oldest is forgotten. */
#define RECORDER_REMEMBERED_MAX 2048u
#define RECORDER_UNSENT_MAX 16384u /* with this many unsent events, new notes are dropped */
/* The most events that wait at the token bucket. A namespace may take only as many of these places
 * as it leaves free. */
#define RECORDER_WAITING_MAX 16384u
/* One object's budget is this many notes at once, and then one in each RECORDER_REFILL_US. */
#define RECORDER_BURST 25
#define RECORDER_REFILL_US (300 * TIMESTAMP_SECOND)
/* This many different messages with one reason about one object get Events of their own. Further
 * ones are combined into one Event. */
#define RECORDER_SIMILAR_MAX 9
/* After a pause of this length, the count of similar messages starts again. */
#define RECORDER_SIMILAR_US (600 * TIMESTAMP_SECOND)

struct recorder; /* opaque */

struct recorder *recorder_create(const char *instance);
void recorder_destroy(struct recorder **recorder);
/* `notes` is a list, and may be NULL. */
void recorder_add(struct recorder *r, const struct controller *controller,
                  const struct event_note *notes, int64_t now_us);
/* The same, but each write waits for a token of the bucket. Repeats that come meanwhile share that
 * write. The token bucket is borrowed until recorder_destroy. */
void recorder_add_rate_limited(struct recorder *r, struct token_bucket *token_bucket,
                               const struct controller *controller, const struct event_note *notes);
/* Returns the next request that writes an Event, or NULL. The caller sends it, sets its `code` and
 * passes it to recorder_complete. */
struct action *recorder_next(struct recorder *r);
void recorder_complete(struct recorder *r, struct action *action);

#endif
