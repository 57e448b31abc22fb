// Replaces the function with which glibc loads NSS, iconv and IDN modules; see `link`. The machine's
// modules are built for another C library, and can crash a static binary. glibc skips a module that
// fails to load, and has the sources `files` and `dns` built in.

#include <stddef.h>

void *__wrap___libc_dlopen_mode(const char *name, int mode) {
    (void)name;
    (void)mode;
    return NULL;
}
