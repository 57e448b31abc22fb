#define _GNU_SOURCE
#include "CRefusingDevice.h"

#include <errno.h>
#include <netinet/udp.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { DESCRIPTORS = 4096 };

static atomic_int errors[DESCRIPTORS];
static atomic_int busy[DESCRIPTORS];
static atomic_int joined[DESCRIPTORS];

void refusing_socket_set(int descriptor, int error, int busy_calls) {
    joined[descriptor] = 0;
    busy[descriptor] = busy_calls;
    errors[descriptor] = error;
}

int refusing_socket_joined(int descriptor) { return joined[descriptor]; }

static int uses_gso(struct msghdr *message) {
    for (struct cmsghdr *control = CMSG_FIRSTHDR(message); control != NULL;
         control = CMSG_NXTHDR(message, control)) {
        if (control->cmsg_level == SOL_UDP && control->cmsg_type == UDP_SEGMENT) return 1;
    }
    return 0;
}

// This definition in the executable overrides the C library's.
int sendmmsg(int descriptor, struct mmsghdr *messages, unsigned count, int flags) {
    unsigned passed = count;
    if (descriptor >= 0 && descriptor < DESCRIPTORS) {
        for (passed = 0; passed < count; passed++) {
            if (!uses_gso(&messages[passed].msg_hdr)) continue;
            joined[descriptor]++;
            if (errors[descriptor] != 0) break;
        }
        int error = errors[descriptor];
        if (passed == count && count > 0 && !uses_gso(&messages[0].msg_hdr) &&
            busy[descriptor] > 0) {
            busy[descriptor]--;
            error = EAGAIN;
            passed = 0;
        }
        if (passed == 0 && count > 0) {
            errno = error;
            return -1;
        }
    }
    return (int)syscall(SYS_sendmmsg, descriptor, messages, passed, flags);
}
