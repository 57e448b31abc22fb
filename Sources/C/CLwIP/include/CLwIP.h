// A userspace TCP/IP stack: lwIP with one interface, whose packets pass through a file descriptor.
//
// A process has one stack, used by one thread. No call blocks.
#ifndef CLWIP_H
#define CLWIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// A TCP connection. Its owner frees it with clwip_end() and must not use it afterwards.
typedef struct clwip_stream {
    // Set by the owner. 0 for an incoming connection that has no owner yet.
    uint64_t token;
    // The local port of an incoming connection; 0 for an outgoing connection.
    uint16_t served_port;
    bool is_connected;
    // The peer has sent a FIN. Earlier data may still be unread.
    bool has_ended;
    // The connection has failed in both directions.
    bool has_failed;
    // The peer refused the connection.
    bool was_refused;

    // Private to the stack.
    void *control;
    uint8_t *received;
    size_t start, end, capacity;
    // The receive window, including the unread bytes.
    size_t window;
    bool is_shut;
    bool is_listed;
    struct clwip_stream *next;
} clwip_stream;

// Bounds on the connections that no stream owns. Beyond a bound, the least recently used one is
// evicted.
typedef struct {
    // Incoming connections whose handshake is incomplete: in total, and from one address.
    unsigned half_open, half_open_per_address;
    // Connections that both ends have closed. Those in TIME-WAIT are counted separately.
    unsigned closing;
} clwip_limits;

// How many connections were evicted because of clwip_limits.
typedef struct {
    unsigned half_open, closing;
} clwip_evictions;

// Starts the stack. `device` is a non-blocking descriptor that carries whole IP packets. Each is
// preceded by `header` bytes (at most 16), which are zero on output and ignored on input.
//
// Returns 0 or a negative errno: -ENOSYS if the binary was built without lwIP, -ELIBBAD if the
// library's version is incompatible.
int clwip_start(int device, unsigned header, unsigned mtu, unsigned seed, clwip_limits limits);
// Releases the descriptor, so that the stack can be started again. All streams must be freed first.
void clwip_stop(void);
// Sets the local addresses (4 and 16 bytes). `ipv4` may be NULL. Closes connections on previous
// addresses.
void clwip_set_addresses(const uint8_t *ipv4, const uint8_t *ipv6);
// Processes at most `limit` pending packets. Returns their number.
int clwip_receive(int limit);
// Runs the timers that are due. Returns the milliseconds until the next call, unless a packet
// arrives.
int clwip_work(void);
// Returns the evictions since the last call.
clwip_evictions clwip_take_evictions(void);

// Connects to an address of 4 or 16 bytes. Returns NULL if there is no memory or no route.
clwip_stream *clwip_connect(const uint8_t *address, size_t count, uint16_t port, uint64_t token);
// Listens on a port for IPv4 and IPv6. Returns 0, or -1 on failure.
int clwip_listen(uint16_t port);
// Returns the next connection that has changed since it was last returned, or NULL.
clwip_stream *clwip_next(void);

// Returns the unread data as one contiguous buffer.
const uint8_t *clwip_unread(const clwip_stream *stream, size_t *count);
// Discards the first `count` unread bytes, which opens the receive window.
void clwip_consume(clwip_stream *stream, size_t count);
// Returns the free space in the send buffer, in bytes.
size_t clwip_room(const clwip_stream *stream);
// Whether the connection is open and the other end has acknowledged every byte that was written.
bool clwip_is_acknowledged(const clwip_stream *stream);
// Copies at most clwip_room() bytes into the send buffer. Returns whether they were accepted.
bool clwip_write(clwip_stream *stream, const uint8_t *bytes, size_t count);
// Sends what was written with clwip_write().
void clwip_flush(clwip_stream *stream);
// Shuts down the sending side (sends a FIN).
void clwip_shut(clwip_stream *stream);
// Frees the stream. Resets the connection unless both ends have finished sending.
void clwip_end(clwip_stream *stream);

#endif
