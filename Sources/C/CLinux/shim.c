#define _GNU_SOURCE

#include "CLinux.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <nss.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef TUN_F_USO4
#define TUN_F_USO4 0x20
#define TUN_F_USO6 0x40
#endif

int clinux_tun_attach(int fd, char *name, int multi_queue) {
    struct ifreq request;
    memset(&request, 0, sizeof request);
    memcpy(request.ifr_name, name, IFNAMSIZ - 1);
    request.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR;
    if (multi_queue) request.ifr_flags |= IFF_MULTI_QUEUE;
    if (ioctl(fd, TUNSETIFF, &request) < 0) return -errno;
    memcpy(name, request.ifr_name, IFNAMSIZ);
    return 0;
}

int clinux_tun_set_persistent(int fd, int is_persistent) {
    return ioctl(fd, TUNSETPERSIST, is_persistent) < 0 ? -errno : 0;
}

int clinux_tun_set_offload(int fd, enum clinux_tun_offload offload) {
    unsigned flags = 0;
    if (offload != CLINUX_OFFLOAD_NONE) flags = TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6;
    if (offload == CLINUX_OFFLOAD_TCP_UDP) flags |= TUN_F_USO4 | TUN_F_USO6;
    return ioctl(fd, TUNSETOFFLOAD, flags) < 0 ? -errno : 0;
}

void clinux_thread_configure(const char *name, int processor) {
    char short_name[16] = {0};
    strncpy(short_name, name, sizeof short_name - 1);
    pthread_setname_np(pthread_self(), short_name);
    if (processor >= 0 && processor < CPU_SETSIZE) {
        cpu_set_t set;
        CPU_ZERO(&set);
        CPU_SET(processor, &set);
        pthread_setaffinity_np(pthread_self(), sizeof set, &set);
    }
}

void clinux_thread_set_slice(uint64_t nanoseconds) {
    // The first version of struct sched_attr, which glibc declares only from 2.41.
    struct {
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime, deadline, period;
    } attributes = {0};
    if (syscall(SYS_sched_getattr, 0, &attributes, sizeof attributes, 0) < 0 ||
        attributes.policy != SCHED_OTHER) {
        return;
    }
    attributes.runtime = nanoseconds;
    syscall(SYS_sched_setattr, 0, &attributes, 0);
}

int clinux_processor_count(void) {
    cpu_set_t set;
    CPU_ZERO(&set);
    if (sched_getaffinity(0, sizeof set, &set) < 0) return 1;
    int count = CPU_COUNT(&set);
    return count > 0 ? count : 1;
}

int clinux_random(void *bytes, size_t count) {
    ssize_t got = getrandom(bytes, count, 0);
    return got < 0 ? -errno : (int)got;
}

void clinux_prepare_names(void) {
    if (getauxval(AT_BASE) == 0) __nss_configure_lookup("hosts", "files dns");
}

int clinux_pipe(int ends[2]) {
    return pipe2(ends, O_CLOEXEC) == 0 ? 0 : -errno;
}

void clinux_forbid_core(void) {
    prctl(PR_SET_DUMPABLE, 0);
    // Swift's backtracer would print registers and the memory that they point to.
    signal(SIGQUIT, SIG_DFL);
}
