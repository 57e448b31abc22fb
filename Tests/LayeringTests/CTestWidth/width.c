// Plain `swift test` starts every test at once, in one process. Tests that compute or block would
// then hold the few threads for minutes, and tests that serve sockets would time out. This limits
// the tests in progress to the number of threads, which Package.swift has no setting for.
//
// A release build is left alone: `.scripts/test` separates the kinds of tests into processes, and
// its labs mostly wait.
#define _GNU_SOURCE
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>

#ifdef DEBUG
__attribute__((constructor)) static void limit_tests_in_progress(void) {
    cpu_set_t processors;
    if (sched_getaffinity(0, sizeof processors, &processors) != 0) return;
    char count[16];
    snprintf(count, sizeof count, "%d", CPU_COUNT(&processors));
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", count, 0);
}
#endif
