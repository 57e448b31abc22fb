// A preload library that fakes a daemon's clocks. It shifts CLOCK_REALTIME by WRONG_CLOCK_SECONDS,
// and CLOCK_BOOTTIME by the seconds currently in the file WRONG_CLOCK_SLEPT, as if the machine had
// been suspended. Other clocks are unchanged. (libfaketime modifies the environment before main,
// which makes a Swift program lose its arguments.)
//
// With WRONG_CLOCK_UNTIL, the offset also applies to raw system calls, and ends once that file
// exists.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static time_t offset(void) {
    static time_t seconds;
    static int is_known;
    if (!is_known) {
        const char *text = getenv("WRONG_CLOCK_SECONDS");
        seconds = text ? atoll(text) : 0;
        is_known = 1;
    }
    const char *until = getenv("WRONG_CLOCK_UNTIL");
    return until && access(until, F_OK) == 0 ? 0 : seconds;
}

static long call(long number, long first, long second, long third, long fourth, long fifth,
                 long sixth) {
    static long (*real)(long, ...);
    if (!real) real = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
    return real(number, first, second, third, fourth, fifth, sixth);
}

// A system call has at most six arguments, and unused ones are ignored.
long syscall(long number, ...) {
    long values[6];
    va_list rest;
    va_start(rest, number);
    for (int i = 0; i < 6; i++) values[i] = va_arg(rest, long);
    va_end(rest);
    long status =
        call(number, values[0], values[1], values[2], values[3], values[4], values[5]);
    if (number == SYS_clock_gettime && status == 0 && values[0] == CLOCK_REALTIME &&
        getenv("WRONG_CLOCK_UNTIL"))
        ((struct timespec *)values[1])->tv_sec += offset();
    return status;
}

// Read on every call, since a test writes the file while the daemon runs.
static time_t slept(void) {
    static int file = -2;
    if (file == -2) {
        const char *path = getenv("WRONG_CLOCK_SLEPT");
        file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    }
    char text[32] = {0};
    if (file < 0 || pread(file, text, sizeof text - 1, 0) <= 0) return 0;
    return atoll(text);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int status = (int)call(SYS_clock_gettime, clock, (long)time, 0, 0, 0, 0);
    if (status == 0 && clock == CLOCK_REALTIME) time->tv_sec += offset();
    if (status == 0 && clock == CLOCK_BOOTTIME) time->tv_sec += slept();
    return status;
}

// The clock of each timer; those of a daemon have low descriptors.
static clockid_t clocks[4096];

int timerfd_create(int clock, int flags) {
    int timer = (int)call(SYS_timerfd_create, clock, flags, 0, 0, 0, 0);
    if (timer >= 0 && timer < 4096) clocks[timer] = clock;
    return timer;
}

// How far the clock of a timer is ahead of the kernel's.
static time_t lead(int timer) {
    if (timer < 0 || timer >= 4096) return 0;
    if (clocks[timer] == CLOCK_BOOTTIME) return slept();
    return clocks[timer] == CLOCK_REALTIME ? offset() : 0;
}

// Absolute timer deadlines are in the daemon's faked time.
int timerfd_settime(int timer, int flags, const struct itimerspec *wanted, struct itimerspec *old) {
    struct itimerspec real = *wanted;
    if (flags & TFD_TIMER_ABSTIME && (real.it_value.tv_sec || real.it_value.tv_nsec)) {
        real.it_value.tv_sec -= lead(timer);
        // Already expired, but not zero, which would disarm the timer.
        if (real.it_value.tv_sec < 0) real.it_value = (struct timespec){0, 1};
    }
    return (int)call(SYS_timerfd_settime, timer, flags, (long)&real, (long)old, 0, 0);
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
    (void)zone;
    struct timespec now;
    int status = clock_gettime(CLOCK_REALTIME, &now);
    time->tv_sec = now.tv_sec;
    time->tv_usec = now.tv_nsec / 1000;
    return status;
}

// TLS libraries check certificates with this. Without WRONG_CLOCK_UNTIL it keeps the right time, like
// the K3s that issues them: a real daemon and its K3s cannot disagree.
time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (!getenv("WRONG_CLOCK_UNTIL")) now.tv_sec -= offset();
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}
