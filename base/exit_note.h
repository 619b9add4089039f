/* exit_note.h - the error that ends a process, in a file that its starter reads.
 *
 * What        A service's output goes to the journal, which the command that waits for it cannot
 *             rely on. The file's path is in the environment, so it outlasts an exec.
 * Callers     the children of `pintle-kube up`.
 * Thread      exit_note_open before a second thread runs; exit_note_write on any.
 */
#ifndef BASE_EXIT_NOTE_H
#define BASE_EXIT_NOTE_H

/* Choose the file. Its directory has to exist. */
void exit_note_open(const char *path);
/* Replace its content, as far as possible; "" says that the start has succeeded. Without a file it
 * does nothing. */
void exit_note_write(const char *text);
/* Say why the start does not go on, in a second file with this suffix. exit_note_write removes it. */
#define EXIT_NOTE_WAITING ".waiting"
void exit_note_waiting(const char *text);

#endif
