#define _GNU_SOURCE
#include "include/CLinux.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static struct clinux_trap present = {.tag = {'E', 'V', 't', 'r'}, .is_start = 1};
static int record = -1;
static pid_t handler;

void clinux_write_trap(void) {
    if (record < 0) return;
    // The recorded entries are unrelated to a crash on another thread.
    if (syscall(SYS_gettid) != handler) present.count = 0;
    ssize_t ignored = pwrite(record, &present, sizeof present, 0);
    (void)ignored;
}

static void end_by(int number) {
    clinux_write_trap();
    // SA_RESETHAND has removed the handler, so the signal now has its default effect.
    raise(number);
}

void clinux_watch_traps(int fd) {
    static const int traps[] = {SIGILL, SIGTRAP, SIGABRT, SIGFPE, SIGBUS, SIGSEGV};
    record = fd;
    present.is_start = 1;
    present.count = 0;
    handler = (pid_t)syscall(SYS_gettid);
    struct sigaction action = {
        .sa_handler = end_by, .sa_flags = SA_RESETHAND | SA_NODEFER | SA_ONSTACK};
    for (size_t place = 0; place < sizeof traps / sizeof *traps; place++) {
        sigaction(traps[place], &action, NULL);
    }
}

void clinux_handle_here(void) {
    // After a stack overflow, the handler needs an alternate stack.
    static char room[16384];
    stack_t stack = {.ss_sp = room, .ss_size = sizeof room};
    sigaltstack(&stack, NULL);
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
