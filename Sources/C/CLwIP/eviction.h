// Selects the connection to evict when there are too many that no stream owns. lwIP does not bound
// them: Debian builds it without a listen backlog, and with malloc() instead of pools.
//
// lwIP's lists start with the most recently used connection. Each function returns NULL within the
// limit.

#include <lwip/tcp.h>

#include "CLwIP.h"

// An address that exceeds its share evicts its own attempts, so a flood does not lock out other
// peers.
static struct tcp_pcb *excess_half_open(struct tcp_pcb *newest, clwip_limits limits) {
    unsigned total = 0, from_address = 0;
    for (struct tcp_pcb *control = newest; control != NULL; control = control->next) {
        if (control->state != SYN_RCVD) continue;
        if (ip_addr_cmp_zoneless(&control->remote_ip, &newest->remote_ip)) from_address++;
        if (++total > limits.half_open || from_address > limits.half_open_per_address) {
            return control;
        }
    }
    return NULL;
}

// Connections that were left to lwIP after both ends had sent a FIN.
static struct tcp_pcb *excess_closing(struct tcp_pcb *list, unsigned limit) {
    unsigned count = 0;
    for (struct tcp_pcb *control = list; control != NULL; control = control->next) {
        if (control->callback_arg != NULL) continue;
        // A large window of undelivered data counts as several connections.
        count += 1 + (TCP_SND_BUF - control->snd_buf) / (512 << 10);
        if (count > limit) return control;
    }
    return NULL;
}
