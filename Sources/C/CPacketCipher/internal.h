#ifndef CPACKETCIPHER_INTERNAL_H
#define CPACKETCIPHER_INTERNAL_H

#include "CPacketCipher.h"
#include <string.h>

// The offset of the expanded key, aligned for every library.
enum { KEY_FORM = 64 };

static inline const void *key_form(const packet_key *key) { return (const uint8_t *)key + KEY_FORM; }

static inline void nonce_little(uint8_t nonce[12], uint64_t counter) {
    memset(nonce, 0, 4);
    for (int i = 0; i < 8; i++) nonce[4 + i] = (uint8_t)(counter >> (8 * i));
}

static inline void nonce_big(uint8_t nonce[12], uint64_t counter) {
    memset(nonce, 0, 4);
    for (int i = 0; i < 8; i++) nonce[4 + i] = (uint8_t)(counter >> (56 - 8 * i));
}

// Compares two tags in constant time. Returns 0 if they are equal, otherwise -1.
static inline int compare_tags(const uint8_t *first, const uint8_t *second) {
    uint64_t a[2], b[2];
    memcpy(a, first, sizeof a);
    memcpy(b, second, sizeof b);
    uint64_t difference = (a[0] ^ b[0]) | (a[1] ^ b[1]);
    // Hides the value from the compiler, which could branch on a part of it otherwise.
    __asm__ volatile("" : "+r"(difference));
    return -(int)((difference | (0 - difference)) >> 63);
}

// For libraries that use the raw key without expansion.
static inline void expand_raw(packet_key *key, const uint8_t *raw) {
    memcpy((uint8_t *)key + KEY_FORM, raw, 32);
}

// Each returns NULL if the suite is unavailable.
const struct packet_cipher *boringssl_cipher(enum packet_suite suite);
const struct packet_cipher *ipsec_mb_cipher(enum packet_suite suite);
const struct packet_cipher *sodium_cipher(enum packet_suite suite);

// Uses the raw key without expansion.
extern const struct packet_cipher sodium_chacha;

#endif
