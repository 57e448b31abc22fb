#ifndef CPACKETCIPHER_H
#define CPACKETCIPHER_H

#include <stddef.h>
#include <stdint.h>

/*
 * The two packet suites, each by several libraries. A key is expanded for one of them and says itself
 * who seals and opens its packets. Nonces are built here as the Noise specification says: four zero
 * bytes, then the 64-bit counter, little-endian for ChaCha20-Poly1305 and big-endian for AES-256-GCM.
 */

enum { PACKET_TAG_BYTES = 16 };

typedef struct packet_key packet_key;

/* Writes count bytes of ciphertext and 16 of tag to output; input and output must not overlap. */
typedef void (*packet_seal_function)(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output);

/* Takes count bytes of ciphertext and tag; writes count - 16 bytes of plaintext. Input and output
   are the same or do not overlap. Returns 0, or -1 when the tag is wrong: then the output is garbage
   and must not be used. */
typedef int (*packet_open_function)(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output);

/* One direction's key, aligned to 64 bytes. The library's own form of it follows. */
struct packet_key {
    packet_seal_function seal;
    packet_open_function open;
};

/* One suite by one library. */
struct packet_cipher {
    /* Of a key, with what stands in front of the library's form. */
    size_t key_bytes;
    /* Writes the library's form of 32 raw bytes. */
    void (*expand)(packet_key *key, const uint8_t *raw);
    packet_seal_function seal;
    packet_open_function open;
};

enum packet_library { PACKET_IPSEC_MB, PACKET_BORINGSSL, PACKET_SODIUM };
enum packet_suite { PACKET_CHACHA20_POLY1305, PACKET_AES_256_GCM };

/* NULL where this machine lacks the library, or has no constant-time AES for it. */
const struct packet_cipher *packet_cipher_find(enum packet_library library, enum packet_suite suite);

/* Writes key_bytes at key. */
void packet_key_prepare(packet_key *key, const struct packet_cipher *cipher, const uint8_t *raw);

/* IPsec-MB does ChaCha20-Poly1305 in memory of its own for each thread. Between these two calls the
   calling thread has it, if the cipher is that one; on other threads libsodium does the suite, with the
   same keys. */
void packet_thread_start(const struct packet_cipher *cipher);
void packet_thread_stop(void);

#endif
