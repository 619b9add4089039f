/* exit_note.c - see exit_note.h. */
#include "base/exit_note.h"

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VARIABLE "PINTLE_EXIT_NOTE"

void exit_note_open(const char *path)
{
    (void)setenv(VARIABLE, path, 1); /* the error is in the log too */
}

/* A reader must not see an empty file in place of an error, so the text is renamed into place. */
void exit_note_write(const char *text)
{
    const char *path = getenv(VARIABLE);
    char fresh[PATH_MAX];
    if (path == NULL || snprintf(fresh, sizeof(fresh), "%s.new", path) >= (int)sizeof(fresh)) {
        return;
    }
    int fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return;
    }
    bool written = write(fd, text, strlen(text)) == (ssize_t)strlen(text);
    (void)close(fd); /* the note need not be durable */
    (void)(written ? rename(fresh, path) : unlink(fresh));
}
