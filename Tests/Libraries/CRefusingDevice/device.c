#define _GNU_SOURCE
#include "CRefusingDevice.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { DESCRIPTORS = 4096 };

static atomic_bool refuses_joined[DESCRIPTORS];
static atomic_int refusals[DESCRIPTORS];

void refusing_device_set(int descriptor, int refuses) {
    refusals[descriptor] = 0;
    refuses_joined[descriptor] = refuses != 0;
}

int refusing_device_count(int descriptor) { return refusals[descriptor]; }

// This definition in the executable overrides the C library's.
ssize_t writev(int descriptor, const struct iovec *vectors, int count) {
    if (descriptor >= 0 && descriptor < DESCRIPTORS && refuses_joined[descriptor]) {
        // The second byte of the virtio header is the GSO type, or 0 for a single packet.
        const unsigned char *header = vectors[0].iov_base;
        if (header[1] != 0) {
            refusals[descriptor]++;
            errno = EINVAL;
            return -1;
        }
    }
    return syscall(SYS_writev, descriptor, vectors, count);
}
