#define _GNU_SOURCE
#include "CProcess.h"
#include "descendants.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// Runs a job under a lease. Two processes sit between the job and the command that holds the lease:
//
//     command -> guard -> watchdog -> job -> the job's descendants
//
// Both are subreapers, so a process that starts a session or forks twice stays below them.
//
//     the command or the guard dies -> the watchdog kills the job and its descendants
//     the deadline nears            -> SIGTERM to them, then SIGKILL at the deadline, even if the
//                                      command is stopped or hangs
//     the watchdog dies             -> the guard kills them
//     the job exits                 -> the watchdog kills the descendants, reports whether lease
//                                      expiry was the cause, and exits with the job's code

enum { CONTROL = 3, COMMAND = 4 };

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
    send(control, message, sizeof message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void signal_job(pid_t job, int signal) {
    // SIGTERM goes to the group last, because a scan can miss the children of an exiting process.
    if (signal == SIGKILL) kill(-job, signal);
    signal_descendants(signal, job, false);
    if (signal != SIGKILL) kill(-job, signal);
}

// Reaps the orphans too. Returns whether the job has exited.
static bool reap(pid_t job, int *status) {
    pid_t reaped;
    while ((reaped = waitpid(-1, status, WNOHANG | __WALL)) > 0) {
        if (reaped == job) return true;
    }
    return false;
}

static int exit_code(int status) {
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int keep(pid_t job, int exits, int guard, uint64_t deadline) {
    struct pollfd wanted[] = {
        {.fd = exits, .events = POLLIN},
        {.fd = CONTROL, .events = POLLIN},
        {.fd = COMMAND, .events = POLLIN},
        {.fd = guard, .events = POLLIN},
    };
    bool is_lost = false, is_stopped = false;
    int status = 0;
    // A job that has already exited did not lose its lease.
    while (!reap(job, &status)) {
        uint64_t now = cprocess_boot_time();
        uint64_t due = deadline;
        if (now >= deadline) {
            signal_job(job, SIGKILL);
            is_lost = true;
            due = now + 1000000000ULL;
        } else if (now + TERM_AHEAD >= deadline) {
            if (!is_lost) signal_job(job, SIGTERM);
            is_lost = true;
        } else {
            due = deadline - TERM_AHEAD;
        }
        now = cprocess_boot_time();
        uint64_t wait = due > now ? (due - now) / 1000000ULL + 1 : 0;
        if (poll(wanted, 4, wait > 60000 ? 60000 : (int)wait) <= 0) continue;
        struct signalfd_siginfo ignored;
        if (wanted[0].revents && read(exits, &ignored, sizeof ignored) < 0) continue;
        if (wanted[2].revents || wanted[3].revents) {
            wanted[2].fd = wanted[3].fd = -1;
            deadline = 0;
        }
        if (!wanted[1].revents) continue;
        struct { char kind; unsigned char number[8]; } message;
        ssize_t count = cprocess_receive(CONTROL, &message, sizeof message, 0);
        if (count <= 0) {
            wanted[1].fd = -1;
            deadline = 0;
        } else if (message.kind == 'T' || message.kind == 'K') {
            signal_job(job, message.kind == 'T' ? SIGTERM : SIGKILL);
            is_stopped = true;
        } else if (message.kind == 'D' && count == sizeof message) {
            uint64_t number = 0;
            for (int index = 7; index >= 0; index--) number = number << 8 | message.number[index];
            // The deadline is final once it has passed or the job has been signaled for it.
            if (cprocess_boot_time() < deadline && !is_lost) deadline = number;
        }
    }
    kill(-job, SIGKILL);
    // A finished job may have restarted a service, which OpenRC moves to a cgroup of its own.
    kill_descendants(!is_lost && !is_stopped);
    tell_end(CONTROL, is_lost);
    return exit_code(status);
}

static int run_watchdog(char *const argv[], char *const envp[], int guard, uint64_t deadline) {
    sigset_t child;
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    int exits = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
    if (exits < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return 126;
    // One signal to a process group must not reach the guard too.
    setpgid(0, 0);
    pid_t self = getpid();
    pid_t job = fork();
    if (job == 0) run_job(argv, envp, self);
    if (job < 0) return 126;
    // The job may not have created its process group yet.
    setpgid(job, job);
    return keep(job, exits, guard, deadline);
}

static int run_guard(
    char *const argv[], char *const envp[], int control, int command, uint64_t deadline) {
    // Leave the foreground process group. The command handles terminal signals and instructs the
    // watchdog.
    setpgid(0, 0);
    // An operator who kills the command by its name or its arguments must not hit these two.
    set_process_title("lease-watchdog");
    signal(SIGCHLD, SIG_DFL);
    control = fcntl(control, F_DUPFD_CLOEXEC, COMMAND + 1);
    command = fcntl(command, F_DUPFD_CLOEXEC, COMMAND + 1);
    if (dup3(control, CONTROL, O_CLOEXEC) < 0 || dup3(command, COMMAND, O_CLOEXEC) < 0) return 126;
    syscall(SYS_close_range, COMMAND + 1U, ~0U, 0U);
    int self = (int)syscall(SYS_pidfd_open, getpid(), 0);
    if (self < 0 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return 126;
    pid_t watchdog = fork();
    if (watchdog == 0) _exit(run_watchdog(argv, envp, self, deadline));
    if (watchdog < 0) return 126;
    int status = 0;
    while (waitpid(watchdog, &status, 0) < 0 && errno == EINTR) continue;
    if (!WIFEXITED(status)) kill_descendants(false);
    return exit_code(status);
}

pid_t cprocess_start_job(
    char *const argv[], char *const envp[], int control, uint64_t deadline) {
    int command = (int)syscall(SYS_pidfd_open, getpid(), 0);
    if (command < 0) return -errno;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t guard = fork();
    if (guard == 0) _exit(run_guard(argv, envp, control, command, deadline));
    int failure = errno;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    close(command);
    return guard < 0 ? -failure : guard;
}

ssize_t cprocess_receive(int control, void *message, size_t size, int flags) {
    ssize_t count = recv(control, message, size, flags);
    // If the other process exited with unread data, ECONNRESET is reported once, ahead of its
    // queued messages.
    if (count < 0 && errno == ECONNRESET) count = recv(control, message, size, flags);
    return count;
}
