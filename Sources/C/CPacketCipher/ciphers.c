#include "internal.h"

const struct packet_cipher *packet_cipher_find(enum packet_library library, enum packet_suite suite) {
    switch (library) {
    case PACKET_IPSEC_MB: return ipsec_mb_cipher(suite);
    case PACKET_BORINGSSL: return boringssl_cipher(suite);
    case PACKET_SODIUM: return sodium_cipher(suite);
    }
    return NULL;
}

void packet_key_prepare(packet_key *key, const struct packet_cipher *cipher, const uint8_t *raw) {
    key->seal = cipher->seal;
    key->open = cipher->open;
    cipher->expand(key, raw);
}
