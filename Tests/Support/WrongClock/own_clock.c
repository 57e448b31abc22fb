// Runs a command and its descendants with a private wall clock. Unlike wrong_clock.c, it works for
// every program, however it is linked:
//
//     own_clock FILE COMMAND [ARGUMENT...]
//
// FILE holds the clock's offset from the host's in seconds, as eight bytes in host byte order.
// Setting the clock from within the command changes only that number.
//
// The vDSO is hidden, so programs get the time by system call. A seccomp filter traps those calls
// and a tracer emulates them. The command takes over this process, and the tracer is not its child.
#define _GNU_SOURCE
#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#ifndef __x86_64__
#error "the registers of other processors are not known here"
#endif

static volatile int64_t *lead;

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define IF(value, yes, no) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, yes, no)
#define IF_BIT(value, yes, no) BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, value, yes, no)
#define STOP BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE)
#define GO BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static struct sock_filter filter[] = {
    LOAD(arch), IF(AUDIT_ARCH_X86_64, 1, 0), GO,
    LOAD(nr),
    IF(SYS_time, 0, 1), STOP,
    IF(SYS_gettimeofday, 0, 1), STOP,
    IF(SYS_settimeofday, 0, 1), STOP,
    IF(SYS_clock_settime, 0, 1), STOP,
    IF(SYS_clock_gettime, 0, 5),
        LOAD(args[0]), IF(CLOCK_REALTIME, 1, 0), IF(CLOCK_REALTIME_COARSE, 0, 1), STOP, GO,
    IF(SYS_futex, 0, 4), LOAD(args[1]), IF_BIT(FUTEX_CLOCK_REALTIME, 0, 1), STOP, GO,
    IF(SYS_timerfd_settime, 0, 4), LOAD(args[1]), IF_BIT(TIMER_ABSTIME, 0, 1), STOP, GO,
    GO,
};

static int copy(pid_t thread, uint64_t place, void *bytes, size_t count, int is_write) {
    struct iovec here = {bytes, count}, there = {(void *)place, count};
    ssize_t done = is_write ? process_vm_writev(thread, &here, 1, &there, 1, 0)
                            : process_vm_readv(thread, &here, 1, &there, 1, 0);
    return done == (ssize_t)count;
}

// At exec, the stack holds the arguments, the environment, and then the auxiliary vector.
static void hide_vdso(pid_t process) {
    struct user_regs_struct registers;
    ptrace(PTRACE_GETREGS, process, 0, &registers);
    uint64_t place = registers.rsp + 8, entry[2] = {0};
    for (int lists = 0; lists < 2; place += 8) {
        if (!copy(process, place, entry, 8, 0)) return;
        lists += entry[0] == 0;
    }
    for (; copy(process, place, entry, 16, 0) && entry[0] != AT_NULL; place += 16) {
        if (entry[0] != AT_SYSINFO_EHDR) continue;
        entry[0] = AT_IGNORE;
        copy(process, place, entry, 16, 1);
    }
}

// Threads in a call whose time argument was replaced, with the original pointer.
static struct waiting {
    pid_t thread;
    uint64_t time;
} waiting[1024];

static struct waiting *find(pid_t thread) {
    for (int i = 0; i < 1024; i++)
        if (waiting[i].thread == thread) return &waiting[i];
    return NULL;
}

static int is_real_time(pid_t thread, int timer) {
    char path[64], text[256] = {0};
    snprintf(path, sizeof path, "/proc/%d/fdinfo/%d", thread, timer);
    int file = open(path, O_RDONLY);
    if (file < 0) return 0;
    ssize_t count = read(file, text, sizeof text - 1);
    close(file);
    return count > 0 && strstr(text, "clockid: 0\n") != NULL;
}

// Converts an absolute deadline to the host's clock. Returns whether to stop at the call's exit.
static int translate(pid_t thread, struct user_regs_struct *registers) {
    int is_timer = registers->orig_rax == SYS_timerfd_settime;
    if (is_timer && !is_real_time(thread, (int)registers->rdi)) return 0;
    unsigned long long *argument = is_timer ? &registers->rdx : &registers->r10;
    // The interval of a timer comes before its time.
    struct timespec times[2] = {{0}};
    size_t size = is_timer ? sizeof times : sizeof *times;
    struct timespec *instant = &times[is_timer];
    struct waiting *free = find(0);
    uint64_t below = (registers->rsp - 512) & ~15ull;
    if (!*argument || !free || !copy(thread, *argument, times, size, 0)) return 0;
    if ((instant->tv_sec == 0 && instant->tv_nsec == 0) ||
        __builtin_sub_overflow(instant->tv_sec, *lead, &instant->tv_sec) ||
        !copy(thread, below, times, size, 1))
        return 0;
    *free = (struct waiting){thread, *argument};
    *argument = below;
    ptrace(PTRACE_SETREGS, thread, 0, registers);
    return 1;
}

// Emulates a system call. Returns whether to stop at the call's exit.
static int answer(pid_t thread) {
    struct user_regs_struct registers;
    ptrace(PTRACE_GETREGS, thread, 0, &registers);
    struct timespec now, wanted;
    clock_gettime(CLOCK_REALTIME, &now);
    int64_t seconds = now.tv_sec + *lead;
    int is_right = 1;
    int64_t result = 0;
    switch (registers.orig_rax) {
    case SYS_futex:
    case SYS_timerfd_settime: return translate(thread, &registers);
    case SYS_time:
        if (registers.rdi) is_right = copy(thread, registers.rdi, &seconds, 8, 1);
        result = seconds;
        break;
    case SYS_gettimeofday: {
        struct timeval time = {seconds, now.tv_nsec / 1000};
        if (registers.rdi) is_right = copy(thread, registers.rdi, &time, sizeof time, 1);
        break;
    }
    case SYS_clock_gettime:
        now.tv_sec = seconds;
        is_right = copy(thread, registers.rsi, &now, sizeof now, 1);
        break;
    case SYS_settimeofday:
    case SYS_clock_settime: {
        uint64_t place = registers.orig_rax == SYS_clock_settime ? registers.rsi : registers.rdi;
        // Without a time, the call only sets the time zone.
        if (!place) break;
        is_right = copy(thread, place, &wanted, sizeof wanted, 0);
        if (is_right) *lead = wanted.tv_sec - now.tv_sec;
    }
    }
    registers.orig_rax = -1;
    registers.rax = is_right ? result : -EFAULT;
    ptrace(PTRACE_SETREGS, thread, 0, &registers);
    return 0;
}

static void finish(pid_t thread) {
    struct waiting *call = find(thread);
    struct user_regs_struct registers;
    if (!call || ptrace(PTRACE_GETREGS, thread, 0, &registers) != 0) return;
    if (registers.orig_rax == SYS_timerfd_settime)
        registers.rdx = call->time;
    else
        registers.r10 = call->time;
    ptrace(PTRACE_SETREGS, thread, 0, &registers);
    call->thread = 0;
}

static void trace(void) {
    int status;
    for (;;) {
        pid_t thread = waitpid(-1, &status, __WALL);
        if (thread < 0 && errno == EINTR) continue;
        if (thread < 0) return;
        if (!WIFSTOPPED(status)) {
            struct waiting *call = find(thread);
            if (call) call->thread = 0;
            continue;
        }
        int signal = WSTOPSIG(status), event = status >> 16, how = PTRACE_CONT;
        if (event == PTRACE_EVENT_SECCOMP) {
            if (answer(thread)) how = PTRACE_SYSCALL;
        } else if (event == PTRACE_EVENT_EXEC) {
            hide_vdso(thread);
        } else if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) {
            how = PTRACE_LISTEN;
        } else if (signal == (SIGTRAP | 0x80)) {
            finish(thread);
        }
        int is_real = event == 0 && signal != (SIGTRAP | 0x80);
        ptrace(how, thread, 0, is_real ? (long)signal : 0);
    }
}

static void fail(const char *what) {
    perror(what);
    exit(125);
}

int main(int count, char **words) {
    if (count < 3) return fputs("own_clock FILE COMMAND [ARGUMENT...]\n", stderr), 2;
    int file = open(words[1], O_RDWR | O_CLOEXEC);
    lead = file < 0 ? MAP_FAILED : mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (lead == MAP_FAILED) fail(words[1]);
    pid_t command = getpid();
    int ready[2];
    if (pipe2(ready, O_CLOEXEC) != 0) fail("pipe");
    pid_t helper = fork();
    if (helper == 0) {
        if (fork() != 0) _exit(0);
        setsid();
        long options = PTRACE_O_TRACESECCOMP | PTRACE_O_TRACEEXEC | PTRACE_O_TRACEFORK |
                       PTRACE_O_TRACEVFORK | PTRACE_O_TRACECLONE | PTRACE_O_TRACESYSGOOD |
                       PTRACE_O_EXITKILL;
        if (ptrace(PTRACE_SEIZE, command, 0, options) != 0) fail("ptrace");
        if (write(ready[1], "", 1) != 1) _exit(125);
        close_range(0, ~0u, 0);
        trace();
        _exit(0);
    }
    close(ready[1]);
    waitpid(helper, NULL, 0);
    char byte;
    if (read(ready[0], &byte, 1) != 1) return 125;
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0) fail("seccomp");
    execvp(words[2], words + 2);
    fail(words[2]);
}
