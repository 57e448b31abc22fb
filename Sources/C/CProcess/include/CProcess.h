#ifndef CPROCESS_H
#define CPROCESS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/types.h>

// Wrappers for fork, exec and prctl. This code is in C because only async-signal-safe functions may
// run between fork and exec.

// Control socket messages: a type byte, followed (except for the environment) by a little-endian
// 64-bit value.
enum {
    CPROCESS_RELEASE = 'R',   // to the supervisor: outlive the parent from now on
    CPROCESS_DEADLINE = 'D',  // to the supervisor: boot-clock nanoseconds, 0 for none
    CPROCESS_ENVIRONMENT = 'V',  // to the supervisor, first: variables, each ending in NUL
    CPROCESS_STARTED = 's',   // from the supervisor: the PID
    CPROCESS_RELEASED = 'r',  // from the supervisor
    CPROCESS_EXITED = 'x',    // from the supervisor: exit code, or 128 + signal
};

// The supervisor's main loop. Descriptor 0 is the control socket. `deadline` is
// in nanoseconds of CLOCK_BOOTTIME, or 0 for none. Returns the child's exit code.
//
//     bound     parent dies      -> the kernel kills the supervisor and the child
//               deadline passes  -> the child is killed
//     released  parent dies      -> nothing
//     always    SIGTERM          -> the child gets SIGTERM, and SIGKILL after ten seconds
//               supervisor dies  -> the kernel kills the child
int cprocess_supervise(
    pid_t parent, uint64_t deadline, const char *log_path, char *const argv[],
    char *const envp[]);

// Returns a process's start time in clock ticks since boot, or 0 if there is no such process.
uint64_t cprocess_start_time(pid_t pid);

// Returns a pidfd, which becomes readable when the process exits, or -errno.
int cprocess_watch(pid_t pid);

enum { CPROCESS_ENDED = 'E', CPROCESS_LOST = 'L' };

// Starts argv[0] (searched in PATH) under a watchdog process. The watchdog kills the job and its
// descendants when `deadline` (nanoseconds of CLOCK_BOOTTIME) passes or this process dies.
//
// `control` is the watchdog's end of a socket pair. 'D' and a little-endian 64-bit value move the
// deadline, 'T' sends SIGTERM and 'K' sends SIGKILL. The watchdog's last message is CPROCESS_ENDED,
// or CPROCESS_LOST if it signaled the job because of the deadline.
//
// Returns the watchdog's PID or -errno. The watchdog exits with the job's exit code.
pid_t cprocess_start_job(
    char *const argv[], char *const envp[], int control, uint64_t deadline);

// recv(2) for a control socket pair. Delivers the messages that the other process sent before it
// exited, even if that process left data unread.
ssize_t cprocess_receive(int control, void *message, size_t size, int flags);

// Swift cannot import <sys/mount.h>. Both return 0, or -1 and set errno.
// Stops mounts and unmounts at and below `path` from propagating.
int cprocess_make_mount_private(const char *path);
// Unmounts `path` even if it is busy. Does not follow a symbolic link.
int cprocess_detach_mount(const char *path);

// Names the calling thread, at most 15 bytes.
void cprocess_name_thread(const char *name);

// Nanoseconds of CLOCK_BOOTTIME.
uint64_t cprocess_boot_time(void);

// Unix time from the kernel's clock, which is the time that child processes see.
int64_t cprocess_wall_time(void);

// A lower bound for a correct system clock: the day before the build, in Unix time.
int64_t cprocess_build_time(void);

#endif
