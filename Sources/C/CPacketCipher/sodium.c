#include "internal.h"
#include <sodium.h>

static void seal_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_little(nonce, counter);
    crypto_aead_chacha20poly1305_ietf_encrypt(
        output, NULL, input, count, NULL, 0, NULL, nonce, key_form(key));
}

static int open_chacha(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_little(nonce, counter);
    return crypto_aead_chacha20poly1305_ietf_decrypt(
        output, NULL, NULL, input, count, NULL, 0, nonce, key_form(key));
}

static void expand_aes(packet_key *key, const uint8_t *raw) {
    crypto_aead_aes256gcm_beforenm(
        (crypto_aead_aes256gcm_state *)((uint8_t *)key + KEY_FORM), raw);
}

static void seal_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_big(nonce, counter);
    crypto_aead_aes256gcm_encrypt_afternm(
        output, NULL, input, count, NULL, 0, NULL, nonce, key_form(key));
}

static int open_aes(
    const packet_key *key, uint64_t counter, const uint8_t *input, size_t count, uint8_t *output) {
    uint8_t nonce[12];
    nonce_big(nonce, counter);
    return crypto_aead_aes256gcm_decrypt_afternm(
        output, NULL, NULL, input, count, NULL, 0, nonce, key_form(key));
}

const struct packet_cipher sodium_chacha = {
    KEY_FORM + 32, expand_raw, seal_chacha, open_chacha};

static const struct packet_cipher aes = {
    KEY_FORM + sizeof(crypto_aead_aes256gcm_state), expand_aes, seal_aes, open_aes};

const struct packet_cipher *sodium_cipher(enum packet_suite suite) {
    // Without sodium_init() the library detects no CPU features and runs only its portable code.
    if (sodium_init() < 0) return NULL;
    if (suite == PACKET_CHACHA20_POLY1305) return &sodium_chacha;
    return crypto_aead_aes256gcm_is_available() ? &aes : NULL;
}
