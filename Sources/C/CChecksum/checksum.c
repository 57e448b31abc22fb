#include "CChecksum.h"

#include <string.h>

// The vectors are explicit, because the compiler may fail to vectorize a plain loop.
typedef uint64_t pairs __attribute__((vector_size(64)));

static inline __attribute__((always_inline)) uint64_t add_words(
    const uint8_t *bytes, size_t count, uint64_t sum) {
    // `whole` may wrap. Subtracting the high words from it still gives the sum of the low words.
    pairs whole = {0}, high = {0};
    for (; count >= sizeof(pairs); bytes += sizeof(pairs), count -= sizeof(pairs)) {
        pairs next;
        memcpy(&next, bytes, sizeof next);
        whole += next;
        high += next >> 32;
    }
    sum += __builtin_reduce_add(whole - (high << 32) + high);
#pragma clang loop vectorize(disable)
    for (; count >= 4; bytes += 4, count -= 4) {
        uint32_t word;
        memcpy(&word, bytes, sizeof word);
        sum += word;
    }
    return sum;
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static uint64_t add_words_avx2(
    const uint8_t *bytes, size_t count, uint64_t sum) {
    return add_words(bytes, count, sum);
}
#endif

uint64_t checksum_add_words(const uint8_t *bytes, size_t count, uint64_t sum) {
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) return add_words_avx2(bytes, count, sum);
#endif
    return add_words(bytes, count, sum);
}
