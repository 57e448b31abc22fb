#include "CInet.h"

#include <arpa/inet.h>
#include <string.h>

bool inet_parse(bool is_ipv6, const char *text, uint8_t *bytes) {
    return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, text, bytes) == 1;
}

int inet_format(bool is_ipv6, const uint8_t *bytes, uint8_t *text) {
    inet_ntop(is_ipv6 ? AF_INET6 : AF_INET, bytes, (char *)text, inet_text_capacity);
    return (int)strlen((char *)text);
}
