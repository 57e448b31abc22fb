#ifndef CCHECKSUM_H
#define CCHECKSUM_H

#include <stddef.h>
#include <stdint.h>

// Adds count bytes, a multiple of 4, to an Internet checksum (RFC 1071) as native 32-bit words.
// Written in C because a C compiler can emit code for wider vector registers than the baseline CPU
// has, to be selected at run time.
uint64_t checksum_add_words(const uint8_t *bytes, size_t count, uint64_t sum);

#endif
