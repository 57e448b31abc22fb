#define _GNU_SOURCE
#include "descendants.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

// The fields of /proc/PID/stat, numbered as in proc_pid_stat(5).
enum { STATE = 3, PARENT = 4, GROUP = 5, ARGUMENTS_START = 48, ARGUMENTS_END = 49 };

// Ends a walk up the tree that reused process IDs have turned into a cycle.
static const int DEPTH_LIMIT = 4096;
// One scan can miss a process whose parent exits meanwhile.
static const int EMPTY_SCANS = 5;

typedef struct { char text[2048]; } proc_file;

static bool read_file(int directory, const char *name, proc_file *file) {
    int descriptor = openat(directory, name, O_RDONLY | O_CLOEXEC);
    ssize_t count = descriptor < 0 ? 0 : read(descriptor, file->text, sizeof file->text - 1);
    if (descriptor >= 0) close(descriptor);
    file->text[count > 0 ? count : 0] = 0;
    return count > 0;
}

// The name in parentheses, which is field 2, may contain any character.
static const char *field(const proc_file *status, int number) {
    const char *cursor = strrchr(status->text, ')');
    for (int index = 2; cursor && index < number; index++) cursor = strchr(cursor + 1, ' ');
    return cursor ? cursor + 1 : "";
}

static unsigned long number(const char *text) { return strtoul(text, NULL, 10); }

static bool descends_from(unsigned long ancestor, int proc, proc_file status) {
    for (int depth = 0; depth < DEPTH_LIMIT; depth++) {
        const char *parent = field(&status, PARENT);
        if (number(parent) == ancestor) return true;
        char path[32] = {0};
        size_t length = strspn(parent, "0123456789");
        if (number(parent) <= 1 || length > 20) return false;
        memcpy(path, parent, length);
        strcpy(path + length, "/stat");
        if (!read_file(proc, path, &status)) return false;
    }
    return false;
}

static bool is_in_other_cgroup(int proc, int process) {
    proc_file own, other;
    return read_file(proc, "self/cgroup", &own) && read_file(process, "cgroup", &other)
        && strcmp(own.text, other.text) != 0;
}

int signal_descendants(int signal, pid_t spared_group, bool spares_services) {
    int proc = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (proc < 0) return 0;
    proc_file status;
    // Not getpid(), because /proc may belong to an outer PID namespace.
    unsigned long self = read_file(proc, "self/stat", &status) ? number(status.text) : 0;
    int running = 0;
    _Alignas(struct dirent64) char entries[8192];
    long size;
    while (self != 0 && (size = syscall(SYS_getdents64, proc, entries, sizeof entries)) > 0) {
        for (long offset = 0; offset < size;) {
            const struct dirent64 *entry = (const struct dirent64 *)(entries + offset);
            offset += entry->d_reclen;
            if (number(entry->d_name) == 0) continue;
            // A signal through the directory cannot reach a process that has reused the ID.
            int process = openat(proc, entry->d_name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
            if (process < 0) continue;
            if (read_file(process, "stat", &status) && descends_from(self, proc, status)
                && (pid_t)number(field(&status, GROUP)) != spared_group
                && !(spares_services && is_in_other_cgroup(proc, process))
                && syscall(SYS_pidfd_send_signal, process, signal, NULL, 0U) == 0
                && *field(&status, STATE) != 'Z') {
                running++;
            }
            close(process);
        }
    }
    close(proc);
    return running;
}

void kill_descendants(bool spares_services) {
    for (int empty = 0; empty < EMPTY_SCANS;) {
        pid_t reaped;
        while ((reaped = waitpid(-1, NULL, WNOHANG | __WALL)) > 0) continue;
        if (reaped < 0) return;
        empty = signal_descendants(SIGKILL, -1, spares_services) > 0 ? 0 : empty + 1;
        poll(NULL, 0, 2);
    }
}

void set_process_title(const char *title) {
    prctl(PR_SET_NAME, title);
    proc_file status;
    if (!read_file(AT_FDCWD, "/proc/self/stat", &status)) return;
    uintptr_t start = number(field(&status, ARGUMENTS_START));
    uintptr_t end = number(field(&status, ARGUMENTS_END));
    if (start == 0 || end <= start) return;
    memset((char *)start, 0, end - start);
    memcpy((char *)start, title, strnlen(title, end - start - 1));
}
