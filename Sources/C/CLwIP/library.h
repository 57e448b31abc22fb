// Binds lwip.c to lwIP, which is either linked in or opened at run time.

#include <dlfcn.h>
#include <errno.h>
#include <lwip/init.h>
#include <lwip/ip.h>
#include <lwip/netif.h>
#include <lwip/priv/tcp_priv.h>
#include <lwip/tcp.h>
#include <lwip/timeouts.h>

#define FUNCTIONS(each)                                                                            \
    each(lwip_init) each(ip_input) each(netif_add) each(netif_set_default) each(netif_set_up)      \
    each(netif_set_link_up) each(netif_set_addr) each(netif_ip6_addr_set)                          \
    each(netif_ip6_addr_set_state) each(pbuf_alloc) each(pbuf_free) each(pbuf_take)                \
    each(pbuf_copy_partial) each(sys_check_timeouts) each(sys_timeouts_sleeptime)                  \
    each(tcp_abort) each(tcp_accept) each(tcp_arg) each(tcp_bind) each(tcp_close)                  \
    each(tcp_connect) each(tcp_err) each(tcp_listen_with_backlog) each(tcp_new_ip_type)            \
    each(tcp_output) each(tcp_recv) each(tcp_recved) each(tcp_sent) each(tcp_shutdown)             \
    each(tcp_txnow) each(tcp_write) each(tcp_abandon)

#ifdef LWIP_LINKED
#define call(name) name
#define active_connections tcp_active_pcbs
#define time_wait_connections tcp_tw_pcbs
static int open_library(void) { return 0; }
#else
#define FIELD(name) __typeof__(&name) name;
static struct { FUNCTIONS(FIELD) } library;
static struct tcp_pcb **library_connections, **library_time_wait;
#define call(name) library.name
#define active_connections (*library_connections)
#define time_wait_connections (*library_time_wait)

// Debian's sonames. Debian 13 has liblwip.so.2.
#define LIBRARY (LWIP_VERSION_MINOR < 2 ? "liblwip.so.0" : "liblwip.so.2")

static int open_library(void) {
    void *handle = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
    if (handle == NULL) return -ENOENT;
#define FIND(name)                                                                                 \
    library.name = (__typeof__(&name))dlsym(handle, #name);                                        \
    if (library.name == NULL) return -ELIBBAD;
    FUNCTIONS(FIND)
    library_connections = (struct tcp_pcb **)dlsym(handle, "tcp_active_pcbs");
    library_time_wait = (struct tcp_pcb **)dlsym(handle, "tcp_tw_pcbs");
    return library_connections == NULL || library_time_wait == NULL ? -ELIBBAD : 0;
}
#endif
