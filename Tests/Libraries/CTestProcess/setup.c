// Prepares the one process in which plain `swift test` runs every test. A release build is left
// alone, because `.scripts/test` separates the kinds of tests into processes.
#define _GNU_SOURCE
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef DEBUG
// If all tests started at once, those that compute or block would hold the few threads for minutes,
// and those that serve sockets would time out. Package.swift has no setting for this limit.
__attribute__((constructor)) static void limit_tests_in_progress(void) {
    cpu_set_t processors;
    if (sched_getaffinity(0, sizeof processors, &processors) != 0) return;
    char count[16];
    snprintf(count, sizeof count, "%d", CPU_COUNT(&processors));
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", count, 0);
}

// A datastore's supervisor outlives the daemon by design, so a test that stops its daemon leaves a
// zombie. Exit tests cannot see their own children behind one.
static void *reap_abandoned_children(void *unused) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    for (pid_t previous = 0;; sleep(10)) {
        siginfo_t oldest = {0};
        waitid(P_ALL, 0, &oldest, WEXITED | WNOHANG | WNOWAIT);
        if (oldest.si_pid != 0 && oldest.si_pid == previous) waitpid(previous, NULL, WNOHANG);
        previous = oldest.si_pid;
    }
}

__attribute__((constructor)) static void start_reaper(void) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, reap_abandoned_children, NULL) == 0) pthread_detach(thread);
}
#endif
