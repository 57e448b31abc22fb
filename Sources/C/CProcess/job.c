#define _GNU_SOURCE
#include "CProcess.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// Runs a job under a lease. A watchdog process sits between the job and the command that holds the
// lease:
//
//     the command dies    -> the watchdog kills the job's process group
//     the deadline nears  -> SIGTERM to the group, then SIGKILL at the deadline, even if the
//                            command is stopped or hangs
//     the watchdog dies   -> the kernel kills the job
//     the job exits       -> the watchdog kills the rest of the group, reports whether lease
//                            expiry was the cause, and exits with the job's code

static const uint64_t TERM_AHEAD = 2ULL * 1000000000ULL;

static void run_job(char *const argv[], char *const envp[], pid_t keeper) {
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != keeper) _exit(126);
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    for (int number = 1; number < 32; number++) signal(number, SIG_DFL);
    syscall(SYS_close_range, 3U, ~0U, 0U);
    execvpe(argv[0], argv, envp);
    _exit(errno == ENOENT ? 127 : 126);
}

// The exit code cannot show whether the lease was lost: a job may signal itself, or handle the
// watchdog's SIGTERM and exit normally. Only the watchdog knows which came first.
static void tell_end(int control, int was_lost) {
    char message[9] = {was_lost ? CPROCESS_LOST : CPROCESS_ENDED};
    if (control >= 0) send(control, message, sizeof message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static int keep(pid_t job, int watch, int parent, int control, uint64_t deadline) {
    int terminated = 0, parent_is_there = 1;
    for (;;) {
        uint64_t now = cprocess_boot_time();
        uint64_t due = deadline;
        struct pollfd end = {.fd = watch, .events = POLLIN};
        if (poll(&end, 1, 0) > 0) {
            // A job that has already exited did not lose its lease.
            due = now;
        } else if (now >= deadline) {
            kill(-job, SIGKILL);
            terminated = 1;
            due = now + 1000000000ULL;
        } else if (now + TERM_AHEAD >= deadline) {
            if (!terminated) kill(-job, SIGTERM);
            terminated = 1;
        } else {
            due = deadline - TERM_AHEAD;
        }
        struct pollfd wanted[3] = {
            {.fd = watch, .events = POLLIN},
            {.fd = control, .events = POLLIN},
            {.fd = parent_is_there ? parent : -1, .events = POLLIN},
        };
        uint64_t wait = (due - now) / 1000000ULL + 1;
        poll(wanted, 3, wait > 60000 ? 60000 : (int)wait);
        if (wanted[2].revents) {
            kill(-job, SIGKILL);
            parent_is_there = 0;
        }
        if (wanted[1].revents) {
            struct { char kind; unsigned char number[8]; } message;
            ssize_t count = cprocess_receive(control, &message, sizeof message, 0);
            if (count <= 0) {
                kill(-job, SIGKILL);
                control = -1;
            } else if (message.kind == 'T') {
                kill(-job, SIGTERM);
            } else if (message.kind == 'K') {
                kill(-job, SIGKILL);
            } else if (message.kind == 'D' && count == sizeof message) {
                uint64_t number = 0;
                for (int index = 7; index >= 0; index--)
                    number = number << 8 | message.number[index];
                // The deadline is final once it has passed or the job has been signaled for it.
                if (cprocess_boot_time() < deadline && !terminated) deadline = number;
            }
        }
        if (wanted[0].revents) {
            int status = 0;
            while (waitpid(job, &status, 0) < 0 && errno == EINTR) continue;
            kill(-job, SIGKILL);
            tell_end(control, terminated);
            return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
        }
    }
}

pid_t cprocess_start_job(
    char *const argv[], char *const envp[], int control, uint64_t deadline) {
    int parent = (int)syscall(SYS_pidfd_open, getpid(), 0);
    if (parent < 0) return -errno;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t keeper = fork();
    if (keeper == 0) {
        // Leave the foreground process group. The command handles terminal signals and instructs
        // the watchdog.
        setpgid(0, 0);
        pid_t self = getpid();
        pid_t job = fork();
        if (job == 0) run_job(argv, envp, self);
        if (job < 0) _exit(126);
        int watch = (int)syscall(SYS_pidfd_open, job, 0);
        if (watch < 0) {
            kill(job, SIGKILL);
            _exit(126);
        }
        // The job may not have created its process group yet.
        setpgid(job, job);
        dup2(control, 3);
        dup2(parent, 4);
        dup2(watch, 5);
        syscall(SYS_close_range, 6U, ~0U, 0U);
        _exit(keep(job, 5, 4, 3, deadline));
    }
    int failure = errno;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(parent);
    return keeper < 0 ? -failure : keeper;
}

ssize_t cprocess_receive(int control, void *message, size_t size, int flags) {
    ssize_t count = recv(control, message, size, flags);
    // If the other process exited with unread data, ECONNRESET is reported once, ahead of its
    // queued messages.
    if (count < 0 && errno == ECONNRESET) count = recv(control, message, size, flags);
    return count;
}
