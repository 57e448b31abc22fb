#ifndef CINET_H
#define CINET_H

#include <stdbool.h>
#include <stdint.h>

// IP addresses as text, for modules that must not see the C library's I/O functions.

enum { inet_text_capacity = 46 };

// Writes 4 or 16 bytes. Returns false if the text is not an address of that family.
bool inet_parse(bool is_ipv6, const char *text, uint8_t *bytes);

// Writes a terminated text of at most inet_text_capacity bytes, and returns its length.
int inet_format(bool is_ipv6, const uint8_t *bytes, uint8_t *text);

#endif
