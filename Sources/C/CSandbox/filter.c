// The system calls of the process that handles network input. It cannot start a process, run a
// program, remove or rename a file, mount, load BPF programs, enter namespaces or trace.
//
// Any other call fails with ENOSYS, which libraries treat as an older kernel. Killing the process
// instead would cut off a remote machine over a call that a new libc makes.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/netlink.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "CSandbox.h"

// By name, because the numbers differ between architectures, and arm64 lacks the older calls.
static const char *const allowed[] = {
    // Memory
    "brk", "madvise", "membarrier", "mlock", "mmap", "mprotect", "mremap", "munlock", "munmap",
    // Threads
    "exit", "exit_group", "futex", "getcpu", "getpriority", "gettid", "rseq", "sched_getaffinity",
    "sched_getparam", "sched_getscheduler", "sched_setaffinity", "sched_yield", "set_robust_list",
    "set_tid_address", "setpriority",
    // Signals and time
    "clock_getres", "clock_gettime", "clock_nanosleep", "gettimeofday", "nanosleep", "pause",
    "restart_syscall", "rt_sigaction", "rt_sigpending", "rt_sigprocmask", "rt_sigreturn",
    "rt_sigsuspend", "rt_sigtimedwait", "sigaltstack", "signalfd4", "time", "timerfd_create",
    "timerfd_gettime", "timerfd_settime", "times",
    // The process and the machine
    "getegid", "geteuid", "getgid", "getpid", "getppid", "getrandom", "getrlimit", "getrusage",
    "getuid", "prlimit64", "sysinfo", "uname", "wait4",
    // Descriptors
    "close", "dup", "dup2", "dup3", "epoll_create", "epoll_create1", "epoll_ctl", "epoll_pwait",
    "epoll_pwait2", "epoll_wait", "eventfd2", "fcntl", "pipe", "pipe2", "poll", "ppoll", "pselect6",
    "read", "readv", "select", "write", "writev",
    // Files
    "access", "faccessat", "faccessat2", "fadvise64", "fdatasync", "flock", "fstat", "fstatfs",
    "fsync", "ftruncate", "getcwd", "getdents64", "lseek", "lstat", "newfstatat", "open", "openat",
    "pread64", "pwrite64", "readlink", "readlinkat", "stat", "statfs", "statx",
    // Sockets
    "accept", "accept4", "bind", "connect", "getpeername", "getsockname", "getsockopt", "listen",
    "recvfrom", "recvmmsg", "recvmsg", "sendmmsg", "sendmsg", "sendto", "setsockopt", "shutdown",
    "socketpair",
};

struct filter {
    scmp_filter_ctx rules;
    int failure;
};

static void allow(struct filter *filter, const char *name, unsigned count,
                  const struct scmp_arg_cmp *conditions) {
    int number = seccomp_syscall_resolve_name(name);
    // Negative for a call that this architecture or this libseccomp lacks.
    if (number < 0 || filter->failure != 0) return;
    filter->failure =
        seccomp_rule_add_array(filter->rules, SCMP_ACT_ALLOW, number, count, conditions);
}

// Compares only the lower half of an argument, as the kernel does for an int.
static struct scmp_arg_cmp bits(unsigned argument, uint32_t mask, uint32_t value) {
    return (struct scmp_arg_cmp){argument, SCMP_CMP_MASKED_EQ, mask, value};
}

static void allow_if(
    struct filter *filter, const char *name, unsigned argument, uint32_t mask, uint32_t value) {
    struct scmp_arg_cmp condition = bits(argument, mask, value);
    allow(filter, name, 1, &condition);
}

#define COUNT(array) (sizeof array / sizeof *array)

static void add_rules(struct filter *filter) {
    for (size_t index = 0; index < COUNT(allowed); index++) allow(filter, allowed[index], 0, NULL);
    // A filter cannot read the flags of clone3(2), so glibc has to fall back to this call.
    allow_if(filter, "clone", 0, CLONE_THREAD, CLONE_THREAD);
    allow_if(filter, "kill", 0, ~0U, getpid());
    allow_if(filter, "tgkill", 0, ~0U, getpid());
    allow_if(filter, "sched_getattr", 0, ~0U, 0);
    allow_if(filter, "sched_setattr", 0, ~0U, 0);
    allow_if(filter, "prctl", 0, ~0U, PR_SET_NAME);
    allow_if(filter, "prctl", 0, ~0U, PR_GET_NAME);
    allow_if(filter, "prctl", 0, ~0U, PR_SET_TIMERSLACK);

    static const int families[] = {AF_INET, AF_INET6, AF_UNIX};
    // The kernel turns AF_INET with SOCK_PACKET into a packet socket. The upper bits are flags.
    static const int types[] = {SOCK_STREAM, SOCK_DGRAM, SOCK_RAW, SOCK_SEQPACKET};
    for (size_t family = 0; family < COUNT(families); family++) {
        for (size_t type = 0; type < COUNT(types); type++) {
            struct scmp_arg_cmp conditions[] = {bits(0, ~0U, families[family]), bits(1, 0xF, types[type])};
            allow(filter, "socket", 2, conditions);
        }
    }
    // Without NETLINK_NETFILTER, CAP_NET_ADMIN does not reach nftables.
    static const int protocols[] = {NETLINK_ROUTE, NETLINK_GENERIC, NETLINK_KOBJECT_UEVENT};
    for (size_t index = 0; index < COUNT(protocols); index++) {
        struct scmp_arg_cmp conditions[] = {bits(0, ~0U, AF_NETLINK), bits(2, ~0U, protocols[index])};
        allow(filter, "socket", 2, conditions);
    }

    // The requests for sockets and for TUN devices. TIOCSTI would type into root's terminal.
    allow_if(filter, "ioctl", 1, 0xFF00, 0x8900);
    allow_if(filter, "ioctl", 1, 0xFFC0, 0x54C0);
    static const uint32_t requests[] = {FIONBIO, FIONREAD, TCGETS, TIOCGWINSZ, TIOCOUTQ};
    for (size_t index = 0; index < COUNT(requests); index++) {
        allow_if(filter, "ioctl", 1, ~0U, requests[index]);
    }
}

bool csandbox_has_filters(void) {
    return seccomp_api_get() >= 2;
}

int csandbox_filter(void) {
    struct filter filter = {.rules = seccomp_init(SCMP_ACT_ERRNO(ENOSYS))};
    if (!filter.rules) return -ENOMEM;
    filter.failure = seccomp_attr_set(filter.rules, SCMP_FLTATR_CTL_TSYNC, 1);
    seccomp_attr_set(filter.rules, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS));
    // Before Linux 5.16, a filter otherwise turns on a mitigation that slows the packet threads.
    seccomp_attr_set(filter.rules, SCMP_FLTATR_CTL_SSB, 1);
    add_rules(&filter);
    if (filter.failure == 0) filter.failure = seccomp_load(filter.rules);
    seccomp_release(filter.rules);
    return filter.failure;
}
