// Linux keeps user IDs and capabilities for each thread, and a thread can change only its own. Swift's
// runtime has started threads by now, so each of them makes the change in a signal handler.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <linux/capability.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "CSandbox.h"

// glibc's SIGSETXID, with which it broadcasts setuid(2). No thread can block it.
enum { broadcast_signal = 33 };

enum { waiting = 1, changed = 2 };

static struct {
    uid_t user;
    gid_t group;
    uint32_t capabilities;
} target;

// `waiting`, or the result of `become` on the thread that got the signal.
static atomic_int outcome;

// Changes the calling thread. It bypasses libc's wrappers, which would broadcast.
//
// Returns `changed`, 0 if the thread has inherited the change, or a negative errno.
static int become(void) {
    if (getuid() == target.user) return 0;
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct present[2], kept[2] = {{0}, {0}};
    if (syscall(SYS_capget, &header, present) != 0) return -errno;
    kept[0].effective = kept[0].permitted = present[0].permitted & target.capabilities;
    // This fails without CAP_SETPCAP, and no_new_privs has the same effect.
    for (unsigned long number = 0; number < 64; number++) {
        if (number < 32 && (target.capabilities >> number & 1)) continue;
        prctl(PR_CAPBSET_DROP, number, 0UL, 0UL, 0UL);
    }
    // A change of user clears the parent-death signal.
    int death_signal = 0;
    prctl(PR_GET_PDEATHSIG, &death_signal);
    if (prctl(PR_SET_KEEPCAPS, 1UL, 0UL, 0UL, 0UL) != 0 || syscall(SYS_setgroups, 0, NULL) != 0 ||
        syscall(SYS_setresgid, target.group, target.group, target.group) != 0 ||
        syscall(SYS_setresuid, target.user, target.user, target.user) != 0 ||
        syscall(SYS_capset, &header, kept) != 0 ||
        prctl(PR_SET_NO_NEW_PRIVS, 1UL, 0UL, 0UL, 0UL) != 0) {
        return -errno;
    }
    prctl(PR_SET_PDEATHSIG, (unsigned long)death_signal);
    // It also resets this flag to fs.suid_dumpable.
    prctl(PR_SET_DUMPABLE, 0UL);
    return changed;
}

static void handle_signal(int number) {
    (void)number;
    int saved = errno;
    atomic_store(&outcome, become());
    errno = saved;
}

// Returns the result of `become` on `thread`. A thread that exits first counts as `changed`, because
// it may have started another one.
static int become_on(pid_t thread) {
    if (thread == syscall(SYS_gettid)) return become();
    atomic_store(&outcome, waiting);
    // A minute allows for an overloaded machine.
    for (int attempt = 0; attempt < 300000; attempt++) {
        if (syscall(SYS_tgkill, getpid(), thread, attempt == 0 ? broadcast_signal : 0) != 0) {
            return errno == ESRCH ? changed : -errno;
        }
        int result = atomic_load(&outcome);
        if (result != waiting) return result;
        usleep(200);
    }
    return -ETIMEDOUT;
}

static int become_on_listed_threads(void) {
    DIR *threads = opendir("/proc/self/task");
    if (!threads) return -errno;
    int result = 0;
    for (struct dirent *entry; result >= 0 && (entry = readdir(threads));) {
        pid_t thread = atoi(entry->d_name);
        int step = thread > 0 ? become_on(thread) : 0;
        if (step != 0) result = step;
    }
    closedir(threads);
    return result;
}

static void *probe(void *result) {
    *(int *)result = become();
    return NULL;
}

int csandbox_probe(uid_t user, gid_t group) {
    // The threads are found by their IDs in /proc, which may belong to another PID namespace.
    char own[16] = {0};
    if (readlink("/proc/self", own, sizeof own - 1) < 0 || atoi(own) != getpid()) return -ESRCH;
    target.user = user;
    target.group = group;
    pthread_t thread;
    int result = 0;
    int failure = pthread_create(&thread, NULL, probe, &result);
    if (failure != 0) return -failure;
    pthread_join(thread, NULL);
    prctl(PR_SET_DUMPABLE, 0UL);
    return result < 0 ? result : 0;
}

int csandbox_become(uid_t user, gid_t group, bool has_interface) {
    target.user = user;
    target.group = group;
    target.capabilities = 1U << CAP_NET_BIND_SERVICE;
    if (has_interface) target.capabilities |= 1U << CAP_NET_ADMIN | 1U << CAP_NET_RAW;
    // glibc refuses to set this signal's handler, so the kernel's structure is edited directly. On
    // x86-64 and arm64 it begins with the handler, and the rest stays as glibc has set it.
    struct {
        void (*handler)(int);
        unsigned long rest[3];
    } original, own;
    if (syscall(SYS_rt_sigaction, broadcast_signal, NULL, &original, 8) != 0) return -errno;
    if (original.handler == SIG_DFL || original.handler == SIG_IGN) return -ENOTSUP;
    own = original;
    own.handler = handle_signal;
    if (syscall(SYS_rt_sigaction, broadcast_signal, &own, NULL, 8) != 0) return -errno;
    int result;
    do {
        result = become_on_listed_threads();
    } while (result == changed);
    syscall(SYS_rt_sigaction, broadcast_signal, &original, NULL, 8);
    return result;
}

void csandbox_set_name(const char *name) {
    prctl(PR_SET_NAME, name);
}
