#define _GNU_SOURCE
#include "CProcess.h"

#include <sys/mount.h>

int cprocess_make_mount_private(const char *path) {
    return mount(NULL, path, NULL, MS_REC | MS_PRIVATE, NULL);
}

int cprocess_detach_mount(const char *path) {
    return umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW);
}
