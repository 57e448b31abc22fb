// Seals and opens a packet COUNT times, and prints its tag: packet_cipher LIBRARY SUITE COUNT BYTES
// LIBRARY and SUITE are the numbers in CPacketCipher.h. Prints "none" if the combination is unavailable.
#include <CPacketCipher.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LARGEST = 1420 };

int main(int count, char **words) {
    if (count != 5) return 2;
    size_t size = (size_t)atoi(words[4]);
    if (size > LARGEST) return 2;
    size_t total = size + PACKET_TAG_BYTES;
    const struct packet_cipher *cipher = packet_cipher_find(atoi(words[1]), atoi(words[2]));
    if (cipher == NULL) return puts("none") < 0;
    static uint8_t plain[LARGEST], sealed[LARGEST + PACKET_TAG_BYTES], opened[LARGEST];
    for (size_t index = 0; index < LARGEST; index++) plain[index] = (uint8_t)(index * 7 + 3);
    packet_key *key = aligned_alloc(64, (cipher->key_bytes + 63) / 64 * 64);
    packet_key_prepare(key, cipher, plain);
    uint64_t counter = 1ULL << 40 | 7;
    for (int round = atoi(words[3]); round > 0; round--) {
        key->seal(key, counter, plain, size, sealed);
        if (key->open(key, counter, sealed, total, opened) != 0) return 1;
    }
    if (memcmp(plain, opened, size) != 0) return 1;
    if (key->open(key, counter + 1, sealed, total, opened) == 0) return 1;
    for (size_t index = size; index < total; index++) printf("%02x", sealed[index]);
    return puts("") < 0;
}
