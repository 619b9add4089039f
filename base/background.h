/* background.h - long work that lets requests go first.
 *
 * What        Since Linux 6.12, a thread that wakes up preempts one that has asked for longer time
 *             slices. Otherwise it may wait for milliseconds. Unlike a higher nice value, this
 *             leaves the long work its share of the processor, so it cannot starve.
 * Callers     threads that commit, copy or hash.
 * Thread      applies to the calling thread, and to threads that it starts.
 */
#ifndef BASE_BACKGROUND_H
#define BASE_BACKGROUND_H

/* Does nothing on older kernels, or under another policy than the default one. */
void background_thread(void);

#endif
