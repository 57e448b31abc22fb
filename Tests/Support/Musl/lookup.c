// Prints the IPv6 address of a name, as the C library resolves it.
#include <netdb.h>
#include <stdio.h>

int main(int count, char **words) {
    struct addrinfo hints = {.ai_family = AF_INET6}, *found;
    char text[64];
    if (count != 2 || getaddrinfo(words[1], NULL, &hints, &found) != 0) return 1;
    if (getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) != 0) return 1;
    return fputs(text, stdout) < 0;
}
