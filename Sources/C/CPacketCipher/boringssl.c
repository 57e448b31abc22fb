#include "internal.h"
#include <pthread.h>

// BoringSSL, which swift-crypto already links in. That package does not export its headers, so the
// parts of the public API (aead.h) used here are declared below. The symbols are weak: if they are
// missing or renamed, the other implementations are used.

typedef struct evp_aead_st aead;

__attribute__((weak)) const aead *CCryptoBoringSSL_EVP_aead_chacha20_poly1305(void);
__attribute__((weak)) const aead *CCryptoBoringSSL_EVP_aead_aes_256_gcm(void);
__attribute__((weak)) int CCryptoBoringSSL_EVP_has_aes_hardware(void);
__attribute__((weak)) int CCryptoBoringSSL_EVP_AEAD_CTX_init(
    void *context, const aead *kind, const uint8_t *key, size_t key_length, size_t tag_length,
    void *engine);
__attribute__((weak)) int CCryptoBoringSSL_EVP_AEAD_CTX_seal_scatter(
    const void *context, uint8_t *output, uint8_t *tag, size_t *tag_length, size_t tag_limit,
    const uint8_t *nonce, size_t nonce_length, const uint8_t *input, size_t count,
    const uint8_t *extra, size_t extra_length, const uint8_t *data, size_t data_length);
__attribute__((weak)) int CCryptoBoringSSL_EVP_AEAD_CTX_open_gather(
    const void *context, uint8_t *output, const uint8_t *nonce, size_t nonce_length,
    const uint8_t *input, size_t count, const uint8_t *tag, size_t tag_length, const uint8_t *data,
    size_t data_length);

// Space for an EVP_AEAD_CTX, which had 576 bytes in 2025.
enum { CONTEXT_BYTES = 640 };

static pthread_once_t looked = PTHREAD_ONCE_INIT;
static int is_present, has_aes;

// A context owns no other memory, and its size depends on the BoringSSL version.
static int context_fits(const aead *kind) {
    _Alignas(64) uint8_t room[2 * CONTEXT_BYTES];
    uint8_t key[32] = {0};
    memset(room, 0xa5, sizeof room);
    if (CCryptoBoringSSL_EVP_AEAD_CTX_init(room, kind, key, sizeof key, PACKET_TAG_BYTES, NULL) != 1)
        return 0;
    for (size_t place = CONTEXT_BYTES; place < sizeof room; place++)
        if (room[place] != 0xa5) return 0;
    return 1;
}

static void look(void) {
    if (!CCryptoBoringSSL_EVP_aead_chacha20_poly1305 || !CCryptoBoringSSL_EVP_AEAD_CTX_init ||
        !CCryptoBoringSSL_EVP_AEAD_CTX_seal_scatter || !CCryptoBoringSSL_EVP_AEAD_CTX_open_gather)
        return;
    is_present = context_fits(CCryptoBoringSSL_EVP_aead_chacha20_poly1305());
    // Without AES instructions, AES is still constant-time but far slower than ChaCha20.
    has_aes = is_present && CCryptoBoringSSL_EVP_aead_aes_256_gcm &&
              CCryptoBoringSSL_EVP_has_aes_hardware && CCryptoBoringSSL_EVP_has_aes_hardware() &&
              context_fits(CCryptoBoringSSL_EVP_aead_aes_256_gcm());
}

static void expand(packet_key *key, const aead *kind, const uint8_t *raw) {
    CCryptoBoringSSL_EVP_AEAD_CTX_init(
        (uint8_t *)key + KEY_FORM, kind, raw, 32, PACKET_TAG_BYTES, NULL);
}

static void seal(
    const packet_key *key, const uint8_t *nonce, const uint8_t *input, size_t count, uint8_t *output) {
    size_t tag_length;
    if (CCryptoBoringSSL_EVP_AEAD_CTX_seal_scatter(
            key_form(key), output, output + count, &tag_length, PACKET_TAG_BYTES, nonce, 12, input,
            count, NULL, 0, NULL, 0) != 1) {
        // Cannot happen. A zeroed packet leaks nothing, and the peer rejects its tag.
        memset(output, 0, count + PACKET_TAG_BYTES);
    }
}

static int open(
    const packet_key *key, const uint8_t *nonce, const uint8_t *input, size_t count, uint8_t *output) {
    if (count < PACKET_TAG_BYTES) return -1;
    size_t length = count - PACKET_TAG_BYTES;
    return CCryptoBoringSSL_EVP_AEAD_CTX_open_gather(
               key_form(key), output, nonce, 12, input, length, input + length, PACKET_TAG_BYTES,
               NULL, 0) == 1
               ? 0
               : -1;
}

static void expand_chacha(packet_key *key, const uint8_t *raw) {
    expand(key, CCryptoBoringSSL_EVP_aead_chacha20_poly1305(), raw);
}

static void seal_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_little(nonce, counter);
    seal(key, nonce, input, count, output);
}

static int open_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_little(nonce, counter);
    return open(key, nonce, input, count, output);
}

static void expand_aes(packet_key *key, const uint8_t *raw) {
    expand(key, CCryptoBoringSSL_EVP_aead_aes_256_gcm(), raw);
}

static void seal_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_big(nonce, counter);
    seal(key, nonce, input, count, output);
}

static int open_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_big(nonce, counter);
    return open(key, nonce, input, count, output);
}

static const struct packet_cipher chacha = {
    KEY_FORM + CONTEXT_BYTES, expand_chacha, seal_chacha, open_chacha};
static const struct packet_cipher aes = {
    KEY_FORM + CONTEXT_BYTES, expand_aes, seal_aes, open_aes};

const struct packet_cipher *boringssl_cipher(enum packet_suite suite) {
    pthread_once(&looked, look);
    if (suite == PACKET_AES_256_GCM) return has_aes ? &aes : NULL;
    return is_present ? &chacha : NULL;
}
