/*
 * TCP over IP packets that no kernel sees: lwIP with one interface, whose packets pass through a descriptor.
 *
 * The library is opened when the first stack starts, so a program that starts none runs without it. There is
 * one stack in a process, and one thread uses it. Calls end at once and never wait.
 */
#ifndef CLWIP_H
#define CLWIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A TCP connection. Its owner ends it with clwip_end() and does not touch it afterwards. */
typedef struct clwip_stream {
    /* The owner's, 0 for a connection that a machine outside opened and nobody has taken yet. */
    uint64_t token;
    /* The port here that a machine outside connected to; 0 for a connection that was opened here. */
    uint16_t served_port;
    bool is_connected;
    /* The other end sends no more; what came before may still be unread. */
    bool has_ended;
    /* Nothing comes and nothing goes any more. */
    bool has_failed;
    /* The other end refused the connection. */
    bool was_refused;

    /* The stack's own. */
    void *control;
    uint8_t *received;
    size_t start, end;
    bool is_shut;
    bool is_listed;
    struct clwip_stream *next;
} clwip_stream;

/* Bounds on the connections that no stream owns. Beyond a bound, the least recently used one is evicted. */
typedef struct {
    /* Incoming connections whose handshake is incomplete: in total, and from one address. */
    unsigned half_open, half_open_per_address;
    /* Connections that both ends have closed. Those in TIME-WAIT are counted separately. */
    unsigned closing;
} clwip_limits;

/* How many connections were evicted because of clwip_limits. */
typedef struct {
    unsigned half_open, closing;
} clwip_evictions;

/*
 * Starts the stack. `device` passes whole IP packets, each behind `header` bytes (at most 16), which are zero
 * in what is sent and ignored in what comes; it does not block.
 *
 * 0, or a negative error number: -ENOSYS when the program was built without lwIP, -ENOENT when the library is
 * missing, -ELIBBAD when it is of another version.
 */
int clwip_start(int device, unsigned header, unsigned mtu, unsigned seed, clwip_limits limits);
/* Lets go of the device, so that another one can follow. All streams have ended. */
void clwip_stop(void);
/* Names the addresses of this machine, 4 and 16 bytes; `ipv4` may be NULL. Connections of former ones end. */
void clwip_set_addresses(const uint8_t *ipv4, const uint8_t *ipv6);
/* Takes at most `limit` packets that wait on the device; how many there were. */
int clwip_receive(int limit);
/* Does what is due, and says for how many milliseconds there is nothing to do unless a packet comes. */
int clwip_work(void);
/* Returns the evictions since the last call. */
clwip_evictions clwip_take_evictions(void);

/* Opens a connection to an address of 4 or 16 bytes; NULL when there is no memory or no way. */
clwip_stream *clwip_connect(const uint8_t *address, size_t count, uint16_t port, uint64_t token);
/* Accepts connections on a port of both families; 0, or -1. */
int clwip_listen(uint16_t port);
/* The next connection about which something changed since it was last returned; NULL when there is none. */
clwip_stream *clwip_next(void);

/* What has arrived, as one piece. */
const uint8_t *clwip_unread(const clwip_stream *stream, size_t *count);
/* Forgets the first `count` bytes of it, so that the other end may send more. */
void clwip_consume(clwip_stream *stream, size_t count);
/* How many bytes the connection takes now. */
size_t clwip_room(const clwip_stream *stream);
/* Whether the connection is open and the other end has acknowledged every byte that was written. */
bool clwip_is_acknowledged(const clwip_stream *stream);
/* Copies bytes for sending; at most as many as there is room for. Whether they were taken. */
bool clwip_write(clwip_stream *stream, const uint8_t *bytes, size_t count);
/* Sends what was written with clwip_write(). */
void clwip_flush(clwip_stream *stream);
/* Tells the other end that no more will come. */
void clwip_shut(clwip_stream *stream);
/* Frees the stream. Resets the connection unless both ends have finished sending. */
void clwip_end(clwip_stream *stream);

#endif
