#ifndef CALLOCATIONCOUNTER_H
#define CALLOCATIONCOUNTER_H

#include <stdint.h>

// Returns this thread's number of heap allocations. Always 0 under a sanitizer, which has its own
// allocator.
uint64_t allocation_count(void);
int allocation_count_works(void);

#endif
