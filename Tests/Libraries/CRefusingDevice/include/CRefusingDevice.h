#ifndef CREFUSINGDEVICE_H
#define CREFUSINGDEVICE_H

// Makes writes of coalesced packets to this descriptor fail with EINVAL, as on some kernels. The
// descriptor must be below 4096.
void refusing_device_set(int descriptor, int refuses);

// Returns the number of writes rejected since then.
int refusing_device_count(int descriptor);

// Makes GSO sends (UDP_SEGMENT) on this socket fail with error, or succeed if it is 0. The next
// busy_calls calls without GSO fail with EAGAIN. The descriptor must be below 4096.
void refusing_socket_set(int descriptor, int error, int busy_calls);

// Returns the number of GSO messages sent since then, including rejected ones.
int refusing_socket_joined(int descriptor);

#endif
