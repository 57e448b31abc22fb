#ifndef DESCENDANTS_H
#define DESCENDANTS_H

#include <stdbool.h>
#include <sys/types.h>

// These functions run in the forked child of a process with threads, so they allocate nothing. The
// caller must be a subreaper, or its orphaned descendants are not found.

// Signals every descendant outside the process group `spared_group`, and returns how many of them
// were running. With `spares_services`, it also skips those that are in another cgroup.
int signal_descendants(int signal, pid_t spared_group, bool spares_services);

// Kills the descendants, and returns when none is left that this user may signal.
void kill_descendants(bool spares_services);

// Replaces this process's name and command line.
void set_process_title(const char *title);

#endif
