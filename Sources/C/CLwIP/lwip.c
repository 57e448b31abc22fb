#include "CLwIP.h"

#include <errno.h>

// Uses Debian's liblwip through lwIP's callback ("raw") API. The library is built for multithreaded
// use, but starts no thread before tcpip_init(). Called from one thread, it behaves as in NO_SYS
// mode (doc/NO_SYS_SampleCode.c). The static binary links the library in.

#if __has_include(<lwip/tcp.h>)

#include <lwip/init.h>
#include <lwip/ip.h>
#include <lwip/netif.h>
#include <lwip/priv/tcp_priv.h>
#include <lwip/tcp.h>
#include <lwip/timeouts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "eviction.h"

enum { HEADER_LIMIT = 16, PIECES = 8, LARGEST_PACKET = 65535, IDLE_PAUSE = 3600000 };
// The streams share this memory in each direction. Each may use the smallest window.
enum { WINDOW_MEMORY = 128 << 20, SMALLEST_WINDOW = 128 << 10 };

// Twice the size, because the struct may be larger in another library version. prepare() detects
// that.
static struct netif interfaces[2];
static struct netif *const interface = &interfaces[0];
static int device = -1;
static size_t header_size;
static clwip_limits limits;
static clwip_evictions evictions;
// A stream was released to lwIP since the closing connections were last counted.
static bool has_released;
// A write to the descriptor failed, so the connections must retry.
static bool is_held_up;
static clwip_stream *first_changed, *last_changed;
static size_t stream_count;

static void changed(clwip_stream *stream) {
    if (stream->is_listed) return;
    stream->is_listed = true;
    stream->next = NULL;
    if (last_changed == NULL) first_changed = stream;
    else last_changed->next = stream;
    last_changed = stream;
}

clwip_stream *clwip_next(void) {
    clwip_stream *stream = first_changed;
    if (stream == NULL) return NULL;
    first_changed = stream->next;
    if (first_changed == NULL) last_changed = NULL;
    stream->is_listed = false;
    return stream;
}

// The interface

static err_t send_packet(struct pbuf *packet) {
    static uint8_t header[HEADER_LIMIT];
    struct iovec pieces[PIECES + 1] = {{header, header_size}};
    int count = 1;
    for (struct pbuf *piece = packet; piece != NULL; piece = piece->next) {
        if (count > PIECES) return ERR_BUF;
        pieces[count++] = (struct iovec){piece->payload, piece->len};
    }
    if (writev(device, pieces, count) >= 0) return ERR_OK;
    is_held_up = true;
    // TCP keeps the segment and sends it with the next ones.
    return ERR_MEM;
}

static err_t send_ipv4(struct netif *netif, struct pbuf *packet, const ip4_addr_t *next_hop) {
    (void)netif;
    (void)next_hop;
    return send_packet(packet);
}

static err_t send_ipv6(struct netif *netif, struct pbuf *packet, const ip6_addr_t *next_hop) {
    (void)netif;
    (void)next_hop;
    return send_packet(packet);
}

static err_t prepare(struct netif *netif) {
    // The layout of lwIP's structs depends on its version and build options.
    if (netif != interface || netif->state != interfaces || netif->input != ip_input) {
        return ERR_VAL;
    }
    netif->name[0] = 'e';
    netif->name[1] = 'v';
    netif->output = send_ipv4;
    netif->output_ip6 = send_ipv6;
    return ERR_OK;
}

// Whether the library's tcp_pcb layout matches the headers that this binary was built with.
static bool is_known_layout(void) {
    struct tcp_pcb *control = tcp_new_ip_type(IPADDR_TYPE_V4);
    if (control == NULL) return false;
    tcp_arg(control, interfaces);
    bool is_known = control->callback_arg == interfaces && control->snd_buf == TCP_SND_BUF
        && control->rcv_wnd == TCPWND_MIN16(TCP_WND);
    tcp_abort(control);
    return is_known;
}

static int prepare_library(unsigned seed) {
    // lwIP takes its first local port from rand().
    srand(seed);
    lwip_init();
    ip4_addr_t any = {0};
    if (netif_add(interface, &any, &any, &any, interfaces, prepare, ip_input) == NULL
        || !is_known_layout()) {
        return -ELIBBAD;
    }
    netif_set_default(interface);
    netif_set_link_up(interface);
    netif_set_up(interface);
    // A mesh has no router advertisements, so send no router solicitations.
    interface->rs_count = 0;
    return 0;
}

int clwip_start(int descriptor, unsigned header, unsigned mtu, unsigned seed, clwip_limits bounds) {
    // lwIP cannot be initialized twice.
    static int preparation = 1;
    if (device >= 0) return -EBUSY;
    if (preparation == 1) preparation = prepare_library(seed);
    if (preparation != 0) return preparation;
    device = descriptor;
    limits = bounds;
    header_size = header < HEADER_LIMIT ? header : HEADER_LIMIT;
    interface->mtu = (u16_t)mtu;
    interface->mtu6 = (u16_t)mtu;
    return 0;
}

void clwip_stop(void) { device = -1; }

static ip_addr_t address_of(const uint8_t *bytes, size_t count) {
    ip_addr_t address;
    memset(&address, 0, sizeof address);
    address.type = count == 4 ? IPADDR_TYPE_V4 : IPADDR_TYPE_V6;
    memcpy(&address.u_addr, bytes, count == 4 ? 4 : 16);
    return address;
}

// lwIP loops packets to its own address back through a thread that does not run here.
static bool is_own(const ip_addr_t *address) {
    return address->type == IPADDR_TYPE_V4
        ? ip4_addr_cmp(ip_2_ip4(address), netif_ip4_addr(interface))
        : ip6_addr_cmp_zoneless(ip_2_ip6(address), netif_ip6_addr(interface, 1));
}

static void end_connections_to(const ip_addr_t *address) {
    struct tcp_pcb *control = tcp_active_pcbs;
    while (control != NULL) {
        struct tcp_pcb *next = control->next;
        if (ip_addr_cmp_zoneless(&control->remote_ip, address)) tcp_abort(control);
        control = next;
    }
}

void clwip_set_addresses(const uint8_t *ipv4, const uint8_t *ipv6) {
    ip4_addr_t none = {0}, alone = {0xFFFFFFFF};
    if (ipv4 != NULL) {
        ip_addr_t address = address_of(ipv4, 4);
        if (!is_own(&address)) {
            end_connections_to(&address);
            netif_set_addr(interface, ip_2_ip4(&address), &alone, &none);
        }
    }
    // Index 0 is reserved for the link-local address.
    ip_addr_t address = address_of(ipv6, 16);
    if (!is_own(&address)) {
        netif_ip6_addr_set(interface, 1, ip_2_ip6(&address));
        netif_ip6_addr_set_state(interface, 1, IP6_ADDR_PREFERRED);
    }
}

// A SYN puts its connection first in the list.
static void limit_half_open(void) {
    if (tcp_active_pcbs == NULL || tcp_active_pcbs->state != SYN_RCVD) return;
    struct tcp_pcb *excess = excess_half_open(tcp_active_pcbs, limits);
    if (excess == NULL) return;
    tcp_abandon(excess, 0);
    evictions.half_open++;
}

static void limit_closing(void) {
    if (!has_released) return;
    has_released = false;
    struct tcp_pcb *excess;
    while ((excess = excess_closing(tcp_active_pcbs, limits.closing)) != NULL) {
        tcp_abort(excess);
        evictions.closing++;
    }
    // These have delivered everything, so their eviction is not reported.
    while ((excess = excess_closing(tcp_tw_pcbs, limits.closing)) != NULL) {
        tcp_abort(excess);
    }
}

clwip_evictions clwip_take_evictions(void) {
    clwip_evictions taken = evictions;
    evictions = (clwip_evictions){0, 0};
    return taken;
}

int clwip_receive(int limit) {
    static uint8_t packet[LARGEST_PACKET];
    uint8_t header[HEADER_LIMIT];
    struct iovec pieces[2] = {{header, header_size}, {packet, sizeof packet}};
    int count = 0;
    while (count < limit) {
        ssize_t size = readv(device, pieces, 2);
        if (size < 0) break;
        count++;
        if ((size_t)size <= header_size) continue;
        u16_t length = (u16_t)((size_t)size - header_size);
        struct pbuf *copy = pbuf_alloc(PBUF_RAW, length, PBUF_RAM);
        if (copy == NULL) continue;
        pbuf_take(copy, packet, length);
        if (ip_input(copy, interface) != ERR_OK) pbuf_free(copy);
        limit_half_open();
    }
    return count;
}

int clwip_work(void) {
    sys_check_timeouts();
    limit_closing();
    if (is_held_up) {
        is_held_up = false;
        tcp_txnow();
        if (is_held_up) return 1;
    }
    // Without connections, lwIP's timers only concern neighbors and routers. Its clock has 32 bits.
    if (tcp_active_pcbs == NULL && tcp_tw_pcbs == NULL) return IDLE_PAUSE;
    u32_t pause = sys_timeouts_sleeptime();
    return pause > IDLE_PAUSE ? IDLE_PAUSE : (int)pause;
}

// Connections

// The bytes that one stream may buffer in each direction.
static size_t window_share(const struct tcp_pcb *control) {
    return LWIP_MIN(LWIP_MAX(WINDOW_MEMORY / stream_count, SMALLEST_WINDOW), TCP_WND_MAX(control));
}

// lwIP would announce its whole window with the first acknowledgment.
static void establish(clwip_stream *stream, struct tcp_pcb *control) {
    stream->window = LWIP_MIN(SMALLEST_WINDOW, TCP_WND_MAX(control));
    control->rcv_wnd = control->rcv_ann_wnd = stream->window;
    stream->is_connected = true;
    changed(stream);
}

static void open_window(struct tcp_pcb *control, size_t count) {
    for (size_t part; count > 0; count -= part) {
        part = LWIP_MIN(count, LARGEST_PACKET);
        tcp_recved(control, (u16_t)part);
    }
}

// Makes room for `count` more unread bytes.
static bool reserve(clwip_stream *stream, size_t count) {
    size_t unread = stream->end - stream->start;
    if (stream->capacity - stream->end >= count) return true;
    size_t capacity = 2 * (unread + count);
    uint8_t *larger = malloc(capacity);
    if (larger == NULL) return false;
    if (unread > 0) memcpy(larger, stream->received + stream->start, unread);
    free(stream->received);
    stream->received = larger;
    stream->capacity = capacity;
    stream->start = 0;
    stream->end = unread;
    return true;
}

// Releases the connection to lwIP, which closes it if both ends have sent a FIN and otherwise
// resets it.
static void release(clwip_stream *stream) {
    struct tcp_pcb *control = stream->control;
    stream->control = NULL;
    if (control == NULL) return;
    tcp_arg(control, NULL);
    tcp_recv(control, NULL);
    tcp_sent(control, NULL);
    tcp_err(control, NULL);
    bool is_complete = stream->is_shut && stream->has_ended;
    // lwIP takes a smaller window for unread data, and would reset the connection.
    control->rcv_wnd = TCP_WND_MAX(control);
    if (!is_complete || tcp_close(control) != ERR_OK) tcp_abort(control);
    else has_released = true;
}

static err_t receive(void *argument, struct tcp_pcb *control, struct pbuf *packet, err_t error) {
    (void)control;
    (void)error;
    clwip_stream *stream = argument;
    if (packet == NULL) {
        stream->has_ended = true;
        // Both ends have sent a FIN, so lwIP can free the control block on its own.
        if (stream->is_shut) release(stream);
        changed(stream);
        return ERR_OK;
    }
    size_t count = packet->tot_len;
    // lwIP delivers the data again later.
    if (!reserve(stream, count)) return ERR_MEM;
    pbuf_copy_partial(packet, stream->received + stream->end, (u16_t)count, 0);
    pbuf_free(packet);
    stream->end += count;
    changed(stream);
    return ERR_OK;
}

static err_t acknowledge(void *argument, struct tcp_pcb *control, u16_t count) {
    (void)control;
    (void)count;
    changed(argument);
    return ERR_OK;
}

// lwIP has already freed the control block.
static void fail(void *argument, err_t error) {
    clwip_stream *stream = argument;
    stream->control = NULL;
    stream->has_failed = true;
    stream->was_refused = !stream->is_connected && error == ERR_RST;
    changed(stream);
}

static err_t connected(void *argument, struct tcp_pcb *control, err_t error) {
    (void)error;
    establish(argument, control);
    return ERR_OK;
}

static clwip_stream *new_stream(struct tcp_pcb *control) {
    clwip_stream *stream = calloc(1, sizeof *stream);
    if (stream == NULL) return NULL;
    stream_count++;
    stream->control = control;
    tcp_arg(control, stream);
    tcp_recv(control, receive);
    tcp_sent(control, acknowledge);
    tcp_err(control, fail);
    tcp_nagle_disable(control);
    // Detects a dead peer within two minutes.
    ip_set_option(control, SOF_KEEPALIVE);
    control->keep_idle = 60000;
    control->keep_intvl = 10000;
    control->keep_cnt = 6;
    return stream;
}

clwip_stream *clwip_connect(const uint8_t *bytes, size_t count, uint16_t port, uint64_t token) {
    ip_addr_t address = address_of(bytes, count);
    if (is_own(&address)) return NULL;
    struct tcp_pcb *control = tcp_new_ip_type(address.type);
    if (control == NULL) return NULL;
    clwip_stream *stream = new_stream(control);
    if (stream == NULL || tcp_connect(control, &address, port, connected) != ERR_OK) {
        if (stream != NULL) clwip_end(stream);
        else tcp_abort(control);
        return NULL;
    }
    stream->token = token;
    return stream;
}

static err_t take(void *argument, struct tcp_pcb *control, err_t error) {
    if (error != ERR_OK || control == NULL) return ERR_VAL;
    clwip_stream *stream = new_stream(control);
    // lwIP resets the connection.
    if (stream == NULL) return ERR_MEM;
    stream->served_port = (uint16_t)(uintptr_t)argument;
    establish(stream, control);
    return ERR_OK;
}

int clwip_listen(uint16_t port) {
    struct tcp_pcb *control = tcp_new_ip_type(IPADDR_TYPE_ANY);
    if (control == NULL) return -1;
    ip_addr_t any = {.type = IPADDR_TYPE_ANY};
    struct tcp_pcb *listener = NULL;
    if (tcp_bind(control, &any, port) == ERR_OK) {
        listener = tcp_listen_with_backlog(control, 64);
    }
    if (listener == NULL) {
        tcp_abort(control);
        return -1;
    }
    tcp_arg(listener, (void *)(uintptr_t)port);
    tcp_accept(listener, take);
    return 0;
}

const uint8_t *clwip_unread(const clwip_stream *stream, size_t *count) {
    *count = stream->end - stream->start;
    return stream->received + stream->start;
}

void clwip_consume(clwip_stream *stream, size_t count) {
    stream->start += count;
    if (stream->start == stream->end) {
        // An idle stream has no buffer.
        free(stream->received);
        stream->received = NULL;
        stream->start = stream->end = stream->capacity = 0;
    }
    if (stream->control == NULL) return;
    // The window approaches its share as fast as the application reads.
    size_t share = window_share(stream->control), before = stream->window;
    stream->window = share > before ? LWIP_MIN(share, before + 2 * count)
                                    : before - LWIP_MIN(before - share, count);
    open_window(stream->control, stream->window + count - before);
}

size_t clwip_room(const clwip_stream *stream) {
    const struct tcp_pcb *control = stream->control;
    if (control == NULL || stream->is_shut || !stream->is_connected) return 0;
    if (control->snd_queuelen >= TCP_SND_QUEUELEN / 2) return 0;
    size_t used = TCP_SND_BUF - LWIP_MIN(control->snd_buf, TCP_SND_BUF);
    size_t share = window_share(control);
    // tcp_write() takes a 16-bit length.
    return LWIP_MIN(share - LWIP_MIN(used, share), 0xFFFF);
}

bool clwip_is_acknowledged(const clwip_stream *stream) {
    const struct tcp_pcb *control = stream->control;
    return control != NULL && control->snd_buf >= TCP_SND_BUF;
}

bool clwip_write(clwip_stream *stream, const uint8_t *bytes, size_t count) {
    if (count > clwip_room(stream)) return false;
    return tcp_write(stream->control, bytes, (u16_t)count, TCP_WRITE_FLAG_COPY) == ERR_OK;
}

void clwip_flush(clwip_stream *stream) {
    if (stream->control != NULL) tcp_output(stream->control);
}

void clwip_shut(clwip_stream *stream) {
    if (stream->control == NULL || stream->is_shut) return;
    stream->is_shut = true;
    tcp_shutdown(stream->control, 0, 1);
    if (stream->has_ended) release(stream);
}

void clwip_end(clwip_stream *stream) {
    release(stream);
    if (stream->is_listed) {
        clwip_stream **place = &first_changed, *before = NULL;
        while (*place != stream) {
            before = *place;
            place = &before->next;
        }
        *place = stream->next;
        if (last_changed == stream) last_changed = before;
    }
    stream_count--;
    free(stream->received);
    free(stream);
}

#endif
