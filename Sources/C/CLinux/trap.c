#define _GNU_SOURCE
#include "trap.h"
#include "include/CLinux.h"

#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct clinux_trap present = {.tag = {'E', 'V', 't', 'r'}};
static _Atomic int record = -1;
static pid_t handler;

void clinux_write_trap(const char *description) {
    if (record < 0) return;
    // The recorded entries are unrelated to a crash on another thread.
    if (syscall(SYS_gettid) != handler) present.count = 0;
    ssize_t ignored = pwrite(record, &present, sizeof present, 0);
    ignored = pwrite(record, description, CLINUX_CRASH_TEXT, sizeof present);
    (void)ignored;
}

void clinux_record_traps(int fd, bool is_starting) {
    present.is_start = is_starting;
    present.count = 0;
    handler = (pid_t)syscall(SYS_gettid);
    int previous = atomic_exchange(&record, fd);
    if (previous >= 0) close(previous);
}

void clinux_handle_here(void) {
    handler = (pid_t)syscall(SYS_gettid);
    present.is_start = 0;
}

void clinux_note_entry(const unsigned char *digest) {
    unsigned place = present.count % CLINUX_TRAP_ENTRIES;
    memcpy(present.entries[place], digest, sizeof present.entries[place]);
    // The array is a ring that keeps the most recent entries.
    present.count++;
    if (present.count == 2 * CLINUX_TRAP_ENTRIES) present.count = CLINUX_TRAP_ENTRIES;
}

void clinux_forget_entries(void) {
    present.count = 0;
}
