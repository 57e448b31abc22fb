// Drops the privileges of a running process, and passes descriptors to and from its root helper.
// Functions return a negative errno on failure.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/// Whether the kernel can apply a system call filter to all threads.
bool csandbox_has_filters(void);

/// Tries csandbox_become on a temporary thread, and leaves this process unchanged.
int csandbox_probe(uid_t user, gid_t group);

/// Makes every thread run as `user` and `group`, with no_new_privs, and only with the capabilities
/// for low ports and, if `has_interface`, for interfaces and raw sockets.
int csandbox_become(uid_t user, gid_t group, bool has_interface);

/// Limits every thread to the system calls of a node. Others fail with ENOSYS.
int csandbox_filter(void);

/// Sets the name that `ps` and `top` show.
void csandbox_set_name(const char *name);

#define CSANDBOX_DESCRIPTOR_LIMIT 2

/// Like send(2), with up to CSANDBOX_DESCRIPTOR_LIMIT descriptors.
ssize_t csandbox_send(int socket, const void *bytes, size_t size, const int *descriptors, int count);

/// Like recv(2). Stores up to CSANDBOX_DESCRIPTOR_LIMIT descriptors, and their number in `count`.
ssize_t csandbox_receive(int socket, void *bytes, size_t size, int *descriptors, int *count);
