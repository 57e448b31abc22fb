#include "CLwIP.h"

#include <errno.h>

// Stubs that replace lwip.c if the lwIP headers are missing. clwip_start() fails, so the rest is
// unused.

#if !__has_include(<lwip/tcp.h>)

int clwip_start(int device, unsigned header, unsigned mtu, unsigned seed, clwip_limits limits) {
    (void)device, (void)header, (void)mtu, (void)seed, (void)limits;
    return -ENOSYS;
}

void clwip_stop(void) {}
void clwip_set_addresses(const uint8_t *ipv4, const uint8_t *ipv6) { (void)ipv4, (void)ipv6; }
int clwip_receive(int limit) { return (void)limit, 0; }
int clwip_work(void) { return 1000; }
clwip_evictions clwip_take_evictions(void) { return (clwip_evictions){0, 0}; }
clwip_stream *clwip_connect(const uint8_t *address, size_t count, uint16_t port, uint64_t token) {
    (void)address, (void)count, (void)port, (void)token;
    return NULL;
}
int clwip_listen(uint16_t port) { return (void)port, -1; }
clwip_stream *clwip_next(void) { return NULL; }
const uint8_t *clwip_unread(const clwip_stream *stream, size_t *count) {
    *count = 0;
    return stream->received;
}
void clwip_consume(clwip_stream *stream, size_t count) { (void)stream, (void)count; }
size_t clwip_room(const clwip_stream *stream) { return (void)stream, 0; }
bool clwip_is_acknowledged(const clwip_stream *stream) { return (void)stream, false; }
bool clwip_write(clwip_stream *stream, const uint8_t *bytes, size_t count) {
    (void)stream, (void)bytes, (void)count;
    return false;
}
void clwip_flush(clwip_stream *stream) { (void)stream; }
void clwip_shut(clwip_stream *stream) { (void)stream; }
void clwip_end(clwip_stream *stream) { (void)stream; }

#endif
