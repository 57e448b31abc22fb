#ifndef CPACKETCIPHER_H
#define CPACKETCIPHER_H

#include <stddef.h>
#include <stdint.h>

// The two cipher suites, each implemented by several libraries. A key is expanded for one library
// and holds that library's seal and open functions. Nonces follow the Noise specification: four
// zero bytes, then the 64-bit counter, little-endian for ChaCha20-Poly1305 and big-endian for
// AES-256-GCM.

enum { PACKET_TAG_BYTES = 16 };

typedef struct packet_key packet_key;

// Writes count bytes of ciphertext and 16 of tag to output; input and output must not overlap.
typedef void (*packet_seal_function)(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output);

// Decrypts count bytes of ciphertext and tag into count - 16 bytes of plaintext. Input and output
// must be identical or not overlap. Returns 0, or -1 if the tag is invalid, in which case the
// output must not be used.
typedef int (*packet_open_function)(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output);

// The key for one direction, aligned to 64 bytes. The library's expanded key follows this struct.
struct packet_key {
    packet_seal_function seal;
    packet_open_function open;
};

// One library's implementation of one cipher suite.
struct packet_cipher {
    // The size of a key: the packet_key header plus the expanded key.
    size_t key_bytes;
    // Expands 32 raw key bytes into the library's format.
    void (*expand)(packet_key *key, const uint8_t *raw);
    packet_seal_function seal;
    packet_open_function open;
};

enum packet_library { PACKET_IPSEC_MB, PACKET_BORINGSSL, PACKET_SODIUM };
enum packet_suite { PACKET_CHACHA20_POLY1305, PACKET_AES_256_GCM };

// Returns NULL if the library is missing or has no constant-time AES on this machine.
const struct packet_cipher *packet_cipher_find(enum packet_library library, enum packet_suite suite);

// Initializes the key_bytes bytes at key.
void packet_key_prepare(packet_key *key, const struct packet_cipher *cipher, const uint8_t *raw);

// IPsec-MB needs per-thread state for ChaCha20-Poly1305. If cipher is that implementation, these
// calls allocate and free the state for the calling thread. Other threads fall back to libsodium
// with the same keys.
void packet_thread_start(const struct packet_cipher *cipher);
void packet_thread_stop(void);

#endif
