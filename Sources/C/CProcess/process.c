#define _GNU_SOURCE
#include "CProcess.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// Resets the signal handlers and mask that a child inherits.
static void reset_signals(void) {
    for (int number = 1; number < 32; number++) {
        if (number != SIGKILL && number != SIGSTOP) signal(number, SIG_DFL);
    }
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

// Sets stdin, stdout and stderr, and closes all other descriptors. The sources are first moved out
// of the range 0-2, so that dup2 cannot overwrite a later source.
static void place_descriptors(int in, int out, int err) {
    int sources[3] = {in, out, err};
    for (int target = 0; target < 3; target++) {
        if (sources[target] >= 0) sources[target] = fcntl(sources[target], F_DUPFD, 3);
    }
    int null = open("/dev/null", O_RDWR);
    for (int target = 0; target < 3; target++) {
        dup2(sources[target] >= 0 ? sources[target] : null, target);
    }
    syscall(SYS_close_range, 3U, ~0U, 0U);
}

// Reports an exec failure through a close-on-exec pipe.
struct exec_pipe {
    int read_end;
    int write_end;
};

static int open_exec_pipe(struct exec_pipe *channel) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return -errno;
    channel->read_end = ends[0];
    channel->write_end = ends[1];
    return 0;
}

pid_t cprocess_start_bound(char *const argv[], char *const envp[], int control) {
    struct exec_pipe channel;
    int opened = open_exec_pipe(&channel);
    if (opened != 0) return opened;
    pid_t parent = getpid();
    pid_t child = fork();
    if (child < 0) {
        int problem = -errno;
        close(channel.read_end);
        close(channel.write_end);
        return problem;
    }
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        // The parent may have died before the line above.
        if (getppid() != parent) _exit(127);
        reset_signals();
        setsid();
        // Move the pipe above 0-2 first, and use each source before its number is overwritten.
        int report = fcntl(channel.write_end, F_DUPFD_CLOEXEC, 3);
        int null = open("/dev/null", O_RDWR | O_CLOEXEC);
        dup2(control, 0);
        dup2(null, 1);
        dup2(null, 2);
        // Descriptor 3 is the only one above 2 that stays open. A successful exec closes it.
        dup3(report, 3, O_CLOEXEC);
        fcntl(3, F_SETFD, FD_CLOEXEC);
        syscall(SYS_close_range, 4U, ~0U, 0U);
        execve(argv[0], argv, envp);
        int problem = errno;
        ssize_t ignored = write(3, &problem, sizeof problem);
        (void)ignored;
        _exit(127);
    }
    close(channel.write_end);
    int problem = 0;
    ssize_t count;
    do {
        count = read(channel.read_end, &problem, sizeof problem);
    } while (count < 0 && errno == EINTR);
    close(channel.read_end);
    if (count == sizeof problem) {
        waitpid(child, NULL, 0);
        return -problem;
    }
    return child;
}

uint64_t cprocess_boot_time(void) {
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000U + (uint64_t)now.tv_nsec;
}

int64_t cprocess_wall_time(void) {
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_REALTIME, &now);
    return now.tv_sec;
}

// A command's captured output on one descriptor.
struct output {
    int descriptor;
    char *buffer;
    size_t capacity;
    size_t count;
};

// Reads once, and discards data that does not fit in the buffer.
static ssize_t drain(struct output *self) {
    char spill[4096];
    bool has_room = self->count < self->capacity;
    ssize_t count =
        has_room
            ? read(self->descriptor, self->buffer + self->count, self->capacity - self->count)
            : read(self->descriptor, spill, sizeof spill);
    if (count > 0) {
        if (has_room) self->count += (size_t)count;
    } else if (count == 0 || (errno != EINTR && errno != EAGAIN)) {
        close(self->descriptor);
        self->descriptor = -1;
    }
    return count;
}

// Reads only what is buffered in the pipe, which is all the output of an exited process. Does not
// wait for EOF, because its descendants may keep the pipe open.
static void finish(struct output *self) {
    int left = 0;
    if (self->descriptor < 0 || ioctl(self->descriptor, FIONREAD, &left) != 0) return;
    while (left > 0 && self->descriptor >= 0) {
        ssize_t count = drain(self);
        if (count > 0) left -= (int)count;
    }
}

// Whether a child has exited. Does not reap it.
static bool has_ended(pid_t child) {
    siginfo_t info = {0};
    return waitid(P_PID, (id_t)child, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid != 0;
}

void cprocess_run(
    char *const argv[], char *const envp[], int limit_ms, int interrupt, char *out,
    size_t out_capacity, char *err, size_t err_capacity, struct cprocess_result *result) {
    memset(result, 0, sizeof *result);
    int outs[2], errs[2];
    if (pipe2(outs, O_CLOEXEC) != 0) {
        result->status = -errno;
        return;
    }
    if (pipe2(errs, O_CLOEXEC) != 0) {
        result->status = -errno;
        close(outs[0]);
        close(outs[1]);
        return;
    }
    pid_t parent = getpid();
    pid_t child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent) _exit(127);
        reset_signals();
        place_descriptors(-1, outs[1], errs[1]);
        execve(argv[0], argv, envp);
        dprintf(2, "cannot run %s: errno %d", argv[0], errno);
        _exit(127);
    }
    int fork_error = errno;
    close(outs[1]);
    close(errs[1]);
    if (child < 0) {
        result->status = -fork_error;
        close(outs[0]);
        close(errs[0]);
        return;
    }
    struct output texts[2] = {
        {.descriptor = outs[0], .buffer = out, .capacity = out_capacity},
        {.descriptor = errs[0], .buffer = err, .capacity = err_capacity},
    };
    int watch = cprocess_watch(child);
    uint64_t end = cprocess_boot_time() + (uint64_t)limit_ms * 1000000U;
    bool is_over = false;
    while (!is_over) {
        uint64_t now = cprocess_boot_time();
        if (now >= end) {
            result->timed_out = 1;
            break;
        }
        struct pollfd set[4] = {
            {.fd = texts[0].descriptor, .events = POLLIN},
            {.fd = texts[1].descriptor, .events = POLLIN},
            {.fd = interrupt, .events = POLLIN},
            {.fd = watch, .events = POLLIN},
        };
        int poll_timeout = (int)((end - now) / 1000000U) + 1;
        // Without a pidfd (Linux before 5.3), poll for the exit.
        if (watch < 0 && poll_timeout > 50) poll_timeout = 50;
        int ready = poll(set, 4, poll_timeout);
        if (ready < 0 && errno != EINTR) break;
        is_over = has_ended(child);
        if (ready <= 0) continue;
        if (set[2].revents != 0) {
            result->interrupted = 1;
            break;
        }
        if (set[0].revents != 0) drain(&texts[0]);
        if (set[1].revents != 0) drain(&texts[1]);
    }
    if (result->timed_out || result->interrupted) kill(child, SIGKILL);
    for (int place = 0; place < 2; place++) {
        if (is_over) finish(&texts[place]);
        if (texts[place].descriptor >= 0) close(texts[place].descriptor);
    }
    if (watch >= 0) close(watch);
    result->out_count = texts[0].count;
    result->err_count = texts[1].count;
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {}
    result->status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

uint64_t cprocess_start_time(pid_t pid) {
    char path[64], text[1024];
    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0) return 0;
    ssize_t count = read(descriptor, text, sizeof text - 1);
    close(descriptor);
    if (count <= 0) return 0;
    text[count] = 0;
    // The name in parentheses may contain any character. The fields after it start with the state
    // (field 3).
    char *cursor = strrchr(text, ')');
    if (cursor == NULL) return 0;
    cursor += 2;
    if (*cursor == 'Z' || *cursor == 'X') return 0;
    for (int field = 3; field < 22; field++) {
        cursor = strchr(cursor, ' ');
        if (cursor == NULL) return 0;
        cursor++;
    }
    return strtoull(cursor, NULL, 10);
}

int cprocess_watch(pid_t pid) {
    int descriptor = (int)syscall(SYS_pidfd_open, pid, 0);
    return descriptor < 0 ? -errno : descriptor;
}

void cprocess_name_thread(const char *name) {
    prctl(PR_SET_NAME, name);
}
