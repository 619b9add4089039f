/* assert.c - the end of a process whose state can no longer be trusted. */
#include "base/assert.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/crash.h"
#include "base/log_queue.h"

void assert_failed(const char *file, int line, const char *condition)
{
    char text[1024];
    (void)snprintf(text, sizeof(text), "%s:%d: assertion failed: %.800s\n", file, line, condition);
    log_queue_last_words(text);
    crash_note_assertion(file, line);
    abort();
}
