// Seals and opens a 1,420-byte packet COUNT times, and prints its tag: packet_cipher LIBRARY SUITE COUNT
// LIBRARY and SUITE are the numbers in CPacketCipher.h. Prints "none" if the combination is unavailable.
#include <CPacketCipher.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SIZE = 1420 };

int main(int count, char **words) {
    if (count != 4) return 2;
    const struct packet_cipher *cipher = packet_cipher_find(atoi(words[1]), atoi(words[2]));
    if (cipher == NULL) return puts("none") < 0;
    static uint8_t plain[SIZE], sealed[SIZE + PACKET_TAG_BYTES], opened[SIZE];
    for (size_t index = 0; index < SIZE; index++) plain[index] = (uint8_t)(index * 7 + 3);
    packet_key *key = aligned_alloc(64, (cipher->key_bytes + 63) / 64 * 64);
    packet_key_prepare(key, cipher, plain);
    uint64_t counter = 1ULL << 40 | 7;
    for (int round = atoi(words[3]); round > 0; round--) {
        key->seal(key, counter, plain, SIZE, sealed);
        if (key->open(key, counter, sealed, sizeof sealed, opened) != 0) return 1;
    }
    if (memcmp(plain, opened, SIZE) != 0) return 1;
    if (key->open(key, counter + 1, sealed, sizeof sealed, opened) == 0) return 1;
    for (size_t index = SIZE; index < sizeof sealed; index++) printf("%02x", sealed[index]);
    return puts("") < 0;
}
