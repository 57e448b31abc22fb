#ifndef CLINUX_H
#define CLINUX_H

#include <linux/filter.h>
#include <malloc.h>
#include <stddef.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <sys/types.h>
#include <sys/xattr.h>

// Kernel interfaces that Swift cannot import: variadic calls, control messages and structs behind
// feature macros. Functions return a result or a negative errno. Only the open file limit and the
// crash record keep state.

// TUN devices, <linux/if_tun.h>

// Attaches one queue to the interface called name (IFNAMSIZ bytes), and writes the actual name
// back.
int clinux_tun_attach(int fd, char *name, int multi_queue);

// Sets whether the interface persists after its last descriptor is closed.
int clinux_tun_set_persistent(int fd, int is_persistent);

enum clinux_tun_offload {
    CLINUX_OFFLOAD_NONE = 0,
    CLINUX_OFFLOAD_TCP = 1,
    CLINUX_OFFLOAD_TCP_UDP = 2,
};
int clinux_tun_set_offload(int fd, enum clinux_tun_offload offload);

// Open file limit and child processes

// Raises the open file limit to limit, capped by the hard limit. Forked children keep the original
// limit. Call it once, before starting threads.
int clinux_raise_files(unsigned limit);

enum { CLINUX_DIES_WITH_THREAD = 1, CLINUX_NEW_SESSION = 2, CLINUX_NEW_GROUP = 4 };

// Spawns argv[0] with this process's original open file limit and no blocked signals. streams
// become its descriptors 0 to 2 (/dev/null if negative). kept is inherited under the same number
// unless it is negative, and all others are closed. Returns the process ID or -errno.
pid_t clinux_start(
    char *const argv[], char *const envp[], const int streams[3], int kept, int options);

// UDP sockets

// An IPv6 address, or an IPv4 one as ::ffff:a.b.c.d. ip is in network order, port in host order.
struct clinux_address {
    uint8_t ip[16];
    uint16_t port;
    // Whether to send from local and through interface. Otherwise the route selects both.
    uint16_t is_pinned;
    uint32_t scope;
    // This machine's end, in the form of ip; zero if it is unknown or a loopback address.
    uint8_t local[16];
    uint32_t interface;
};

struct clinux_socket_options {
    uint32_t firewall_mark;
    int reuse_port;
    int buffer_bytes;
};

// Opens and binds a non-blocking dual-stack UDP socket, with GRO if the kernel supports it. Falls
// back to IPv4 if IPv6 is unavailable, and stores the family in *family.
int clinux_udp_open(
    const struct clinux_address *bind_to, const struct clinux_socket_options *options,
    int *family);
int clinux_udp_port(int fd);

// Connects the socket, so that it receives from one address only.
int clinux_udp_connect(int fd, int family, const struct clinux_address *to);

// Lets other sockets of the same user bind the port (SO_REUSEPORT).
int clinux_udp_share_port(int fd);

// Allows or forbids IP fragmentation. If forbidden, sending a datagram above the link MTU fails.
void clinux_udp_set_fragmentation(int fd, int family, int allowed);

// Makes clinux_udp_receive report the local address and the interface of each datagram.
void clinux_udp_report_local(int fd, int family);

// Stores the source address of the route to an address. Connects a socket but sends nothing.
int clinux_route_source(
    const struct clinux_address *to, uint32_t firewall_mark, struct clinux_address *source);

// Returns the MTU of the route to an address. Connects a socket but sends nothing.
int clinux_route_mtu(const struct clinux_address *to, uint32_t firewall_mark);

struct clinux_outgoing {
    const uint8_t *bytes;
    uint32_t count;
    // The GSO segment size: the size of every datagram but the last. 0 for a single datagram.
    uint32_t segment;
    // The two ECN bits. Not sent on a connected socket.
    uint8_t ecn;
    // Whether to report when the message leaves the machine. See clinux_udp_take_departure.
    uint8_t is_timed;
    // The destination. Port 0 selects the address that the socket is connected to.
    struct clinux_address to;
};

enum { CLINUX_SEND_LIMIT = 64 };

// Sends up to CLINUX_SEND_LIMIT messages. Returns the number that the kernel accepted.
int clinux_udp_send(int fd, int family, const struct clinux_outgoing *messages, int count);

// Enables transmit timestamps for the messages that request one.
int clinux_udp_enable_departures(int fd);

// Returns the CLOCK_REALTIME nanoseconds at which a network driver accepted the latest timed
// message, or 0 if none has left since the previous call. poll(2) reports POLLERR while one waits.
uint64_t clinux_udp_take_departure(int fd);

// Returns the memory of the sent datagrams that have not left the machine, or 0 if it is unknown.
uint32_t clinux_udp_backlog(int fd);

// Sends one datagram with the given TTL or hop limit.
int clinux_udp_send_short(int fd, int family, const struct clinux_outgoing *message, int hops);

struct clinux_incoming {
    uint8_t *bytes;
    uint32_t capacity;
    uint32_t count;
    uint32_t segment;
    uint32_t is_truncated;
    // The ECN bits of all its datagrams. GRO never coalesces datagrams with different ECN bits.
    uint8_t ecn;
    struct clinux_address from;
};

enum { CLINUX_RECEIVE_LIMIT = 8 };

// Receives up to CLINUX_RECEIVE_LIMIT messages without blocking. Returns their number.
int clinux_udp_receive(int fd, struct clinux_incoming *messages, int count);

// Threads and random numbers (GNU extensions of the C library)

// Names the calling thread and, unless processor is negative, pins it to that CPU.
void clinux_thread_configure(const char *name, int processor);

// Requests a time slice for the calling thread, unless it has a special scheduling policy. Kernels
// before 6.12 ignore the request.
void clinux_thread_set_slice(uint64_t nanoseconds);

// Returns the number of CPUs that the calling thread may run on, at least 1.
int clinux_processor_count(void);

// Calls getrandom(2). Returns the number of bytes written, or a negative errno.
int clinux_random(void *bytes, size_t count);

// In a static binary, restricts getaddrinfo(3) to /etc/hosts and DNS, so that it loads no NSS
// modules.
void clinux_prepare_names(void);

// pipe2(2) with O_CLOEXEC: 0 or a negative errno.
int clinux_pipe(int ends[2]);

// Disables core dumps, and stops other processes of the same user from reading this process's
// memory (prctl(2), PR_SET_DUMPABLE). Child processes are not affected.
void clinux_forbid_core(void);

// Crashes: traps, such as an integer overflow or an index out of range, and other fatal signals.

// Installs signal handlers that log the crash, write the crash record and terminate the process.
void clinux_log_crashes(void);
// Sets what the message calls this process. The string must live as long as the process.
void clinux_set_crash_subject(const char *name);
void clinux_set_crash_format(bool is_json, bool is_journal);
// Lets the handlers run on the calling thread, also after a stack overflow. Before the thread
// exits, pass the result to clinux_end_crash_logging.
void *clinux_begin_crash_logging(void);
void clinux_end_crash_logging(void *signal_stack);

enum {
    CLINUX_TRAP_ENTRIES = 64,
    // The size of the crash's description, which follows the record and is padded with zeros.
    CLINUX_CRASH_TEXT = 1536,
};

// The on-disk record of what a process was handling when it trapped.
struct clinux_trap {
    // "EVtr"
    char tag[4];
    // Whether the process trapped during startup, before it handled external input.
    unsigned char is_start;
    // The number of valid entries. On overflow, the most recent entries are kept.
    unsigned char count;
    // SHA-256 of ledger entries.
    unsigned char entries[CLINUX_TRAP_ENTRIES][32];
};

// Selects the file for the crash record, and takes ownership of fd.
void clinux_record_traps(int fd, bool is_starting);
// Marks the calling thread as the one that handles external input.
void clinux_handle_here(void);
// Records the 32-byte digest of a ledger entry that is about to be processed.
void clinux_note_entry(const unsigned char *digest);
// Clears the recorded entries, once all of them are fully processed.
void clinux_forget_entries(void);

// Bind mounts of files. Both functions return 0 or a negative errno.

// Bind-mounts the file source over target (mount(2), MS_BIND).
int clinux_bind_mount(const char *source, const char *target);

// Detaches the topmost mount from target, even if the file is open.
int clinux_unmount(const char *target);

// Delivers UDP and TCP for an address (4 or 16 bytes) and port to the sockets udp and tcp. Returns
// a descriptor that keeps this in effect, or a negative errno.
int clinux_steer(const unsigned char *address, int size, unsigned short port, int udp, int tcp);

#endif
