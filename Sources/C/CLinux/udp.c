#define _GNU_SOURCE

#include "CLinux.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/net_tstamp.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#ifndef UDP_SEGMENT
#define UDP_SEGMENT 103
#endif
#ifndef UDP_GRO
#define UDP_GRO 104
#endif

static const uint8_t mapped_prefix[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

// Whether the address is IPv4 (mapped), even if the socket is IPv6.
static int is_v4(const struct clinux_address *address) {
    return memcmp(address->ip, mapped_prefix, sizeof mapped_prefix) == 0;
}

static socklen_t to_kernel(
    const struct clinux_address *address, int family, struct sockaddr_storage *storage) {
    memset(storage, 0, sizeof(struct sockaddr_in6));
    if (family == AF_INET) {
        struct sockaddr_in *v4 = (struct sockaddr_in *)storage;
        v4->sin_family = AF_INET;
        v4->sin_port = htons(address->port);
        memcpy(&v4->sin_addr, address->ip + 12, 4);
        return sizeof *v4;
    }
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)storage;
    v6->sin6_family = AF_INET6;
    v6->sin6_port = htons(address->port);
    v6->sin6_scope_id = address->scope;
    memcpy(&v6->sin6_addr, address->ip, 16);
    return sizeof *v6;
}

static void from_kernel(const struct sockaddr_storage *storage, struct clinux_address *address) {
    memset(address, 0, sizeof *address);
    if (storage->ss_family == AF_INET) {
        const struct sockaddr_in *v4 = (const struct sockaddr_in *)storage;
        memcpy(address->ip, mapped_prefix, 12);
        memcpy(address->ip + 12, &v4->sin_addr, 4);
        address->port = ntohs(v4->sin_port);
    } else {
        const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)storage;
        memcpy(address->ip, &v6->sin6_addr, 16);
        address->port = ntohs(v6->sin6_port);
        // Only link-local addresses keep a scope, so global ones compare equal across interfaces.
        if (IN6_IS_ADDR_LINKLOCAL(&v6->sin6_addr)) address->scope = v6->sin6_scope_id;
    }
}

static void set_buffer(int fd, int forced, int plain, int bytes) {
    if (setsockopt(fd, SOL_SOCKET, forced, &bytes, sizeof bytes) < 0) {
        setsockopt(fd, SOL_SOCKET, plain, &bytes, sizeof bytes);
    }
}

static int configure(
    int fd, int family, const struct clinux_address *bind_to,
    const struct clinux_socket_options *options) {
    int on = 1, off = 0, fragment = IP_PMTUDISC_DONT;
    if (family == AF_INET6 &&
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) < 0) {
        return -errno;
    }
    if (options->reuse_port &&
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) < 0) {
        return -errno;
    }
    if (options->firewall_mark != 0 &&
        setsockopt(
            fd, SOL_SOCKET, SO_MARK, &options->firewall_mark, sizeof options->firewall_mark) < 0) {
        return -errno;
    }
    if (options->buffer_bytes > 0) {
        set_buffer(fd, SO_SNDBUFFORCE, SO_SNDBUF, options->buffer_bytes);
        set_buffer(fd, SO_RCVBUFFORCE, SO_RCVBUF, options->buffer_bytes);
    }
    // A tunnel's outer packets may be fragmented, as other WireGuard implementations allow.
    setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &fragment, sizeof fragment);
    fragment = IPV6_PMTUDISC_DONT;
    if (family == AF_INET6) {
        setsockopt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, &fragment, sizeof fragment);
    }
    // Receive the TOS or traffic class of each datagram, which holds the ECN bits.
    setsockopt(fd, IPPROTO_IP, IP_RECVTOS, &on, sizeof on);
    if (family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_RECVTCLASS, &on, sizeof on);
    // Not available before Linux 5.0, where datagrams arrive one by one.
    setsockopt(fd, IPPROTO_UDP, UDP_GRO, &on, sizeof on);
    struct sockaddr_storage storage;
    socklen_t length = to_kernel(bind_to, family, &storage);
    return bind(fd, (struct sockaddr *)&storage, length) < 0 ? -errno : 0;
}

int clinux_udp_open(
    const struct clinux_address *bind_to, const struct clinux_socket_options *options,
    int *family) {
    int kind = SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC;
    *family = AF_INET6;
    int fd = socket(AF_INET6, kind, 0);
    if (fd < 0 && errno == EAFNOSUPPORT) {
        *family = AF_INET;
        fd = socket(AF_INET, kind, 0);
    }
    if (fd < 0) return -errno;
    int status = configure(fd, *family, bind_to, options);
    if (status == -EADDRNOTAVAIL && *family == AF_INET6) {
        // IPv6 is compiled in but disabled.
        close(fd);
        *family = AF_INET;
        fd = socket(AF_INET, kind, 0);
        if (fd < 0) return -errno;
        status = configure(fd, AF_INET, bind_to, options);
    }
    if (status < 0) {
        close(fd);
        return status;
    }
    return fd;
}

int clinux_udp_connect(int fd, int family, const struct clinux_address *to) {
    struct sockaddr_storage name;
    socklen_t length = to_kernel(to, family, &name);
    return connect(fd, (struct sockaddr *)&name, length) < 0 ? -errno : 0;
}

int clinux_udp_port(int fd) {
    struct sockaddr_storage storage;
    struct clinux_address address;
    socklen_t length = sizeof storage;
    if (getsockname(fd, (struct sockaddr *)&storage, &length) < 0) return -errno;
    from_kernel(&storage, &address);
    return address.port;
}

void clinux_udp_set_fragmentation(int fd, int family, int allowed) {
    int v4 = allowed ? IP_PMTUDISC_DONT : IP_PMTUDISC_PROBE;
    int v6 = allowed ? IPV6_PMTUDISC_DONT : IPV6_PMTUDISC_PROBE;
    setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &v4, sizeof v4);
    if (family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_MTU_DISCOVER, &v6, sizeof v6);
}

void clinux_udp_report_local(int fd, int family) {
    int on = 1;
    // An IPv6 socket also reports IPv4 datagrams this way, with mapped addresses.
    if (family == AF_INET6) {
        setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on);
    } else {
        setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &on, sizeof on);
    }
}

// Returns a socket that holds the route to an address, or a negative errno.
static int open_route(const struct clinux_address *to, uint32_t firewall_mark) {
    int family = is_v4(to) ? AF_INET : AF_INET6;
    int fd = socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return -errno;
    if (firewall_mark != 0) {
        setsockopt(fd, SOL_SOCKET, SO_MARK, &firewall_mark, sizeof firewall_mark);
    }
    int status = clinux_udp_connect(fd, family, to);
    if (status == 0) return fd;
    close(fd);
    return status;
}

int clinux_route_source(
    const struct clinux_address *to, uint32_t firewall_mark, struct clinux_address *source) {
    int fd = open_route(to, firewall_mark);
    if (fd < 0) return fd;
    struct sockaddr_storage storage;
    socklen_t length = sizeof storage;
    int status = getsockname(fd, (struct sockaddr *)&storage, &length) < 0 ? -errno : 0;
    if (status == 0) from_kernel(&storage, source);
    close(fd);
    return status;
}

int clinux_route_mtu(const struct clinux_address *to, uint32_t firewall_mark) {
    int fd = open_route(to, firewall_mark);
    if (fd < 0) return fd;
    int v4 = is_v4(to), mtu = -1;
    socklen_t size = sizeof mtu;
    if (getsockopt(fd, v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_MTU : IPV6_MTU, &mtu, &size) < 0) {
        mtu = -errno;
    }
    close(fd);
    return mtu;
}

int clinux_udp_share_port(int fd) {
    int on = 1;
    return setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) < 0 ? -errno : 0;
}

// Room for UDP_SEGMENT, SO_TIMESTAMPING, IP_TOS or IPV6_TCLASS, and the local end.
union send_control {
    char bytes
        [CMSG_SPACE(sizeof(uint16_t)) + 2 * CMSG_SPACE(sizeof(int)) +
         CMSG_SPACE(sizeof(struct in6_pktinfo))];
    struct cmsghdr header;
};

// Appends a control message. The buffer must have enough space left.
static void add_control(
    struct msghdr *message, union send_control *room, int level, int type, const void *value,
    size_t size) {
    struct cmsghdr *control = (struct cmsghdr *)(room->bytes + message->msg_controllen);
    message->msg_control = room;
    message->msg_controllen += CMSG_SPACE(size);
    control->cmsg_level = level;
    control->cmsg_type = type;
    control->cmsg_len = CMSG_LEN(size);
    memcpy(CMSG_DATA(control), value, size);
}

static void add_local_end(
    struct msghdr *message, union send_control *room, const struct clinux_address *to) {
    if (!to->is_pinned) return;
    if (is_v4(to)) {
        struct in_pktinfo info = {.ipi_ifindex = (int)to->interface};
        memcpy(&info.ipi_spec_dst, to->local + 12, 4);
        add_control(message, room, IPPROTO_IP, IP_PKTINFO, &info, sizeof info);
    } else {
        struct in6_pktinfo info = {.ipi6_ifindex = to->interface};
        memcpy(&info.ipi6_addr, to->local, 16);
        add_control(message, room, IPPROTO_IPV6, IPV6_PKTINFO, &info, sizeof info);
    }
}

int clinux_udp_send(int fd, int family, const struct clinux_outgoing *messages, int count) {
    struct mmsghdr headers[CLINUX_SEND_LIMIT];
    struct iovec vectors[CLINUX_SEND_LIMIT];
    struct sockaddr_storage names[CLINUX_SEND_LIMIT];
    union send_control controls[CLINUX_SEND_LIMIT];
    if (count > CLINUX_SEND_LIMIT) count = CLINUX_SEND_LIMIT;
    memset(headers, 0, sizeof(struct mmsghdr) * (size_t)count);
    for (int i = 0; i < count; i++) {
        struct msghdr *header = &headers[i].msg_hdr;
        vectors[i].iov_base = (void *)messages[i].bytes;
        vectors[i].iov_len = messages[i].count;
        header->msg_iov = &vectors[i];
        header->msg_iovlen = 1;
        if (messages[i].to.port != 0) {
            header->msg_name = &names[i];
            header->msg_namelen = to_kernel(&messages[i].to, family, &names[i]);
        }
        add_local_end(header, &controls[i], &messages[i].to);
        if (messages[i].segment != 0 && messages[i].segment < messages[i].count) {
            uint16_t segment = (uint16_t)messages[i].segment;
            add_control(header, &controls[i], IPPROTO_UDP, UDP_SEGMENT, &segment, sizeof segment);
        }
        if (messages[i].ecn != 0 && messages[i].to.port != 0) {
            int field = messages[i].ecn, v4 = is_v4(&messages[i].to);
            add_control(
                header, &controls[i], v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_TOS : IPV6_TCLASS,
                &field, sizeof field);
        }
        if (messages[i].is_timed) {
            uint32_t flags = SOF_TIMESTAMPING_TX_SOFTWARE;
            add_control(header, &controls[i], SOL_SOCKET, SO_TIMESTAMPING, &flags, sizeof flags);
        }
    }
    int sent = sendmmsg(fd, headers, (unsigned)count, MSG_DONTWAIT);
    return sent < 0 ? -errno : sent;
}

int clinux_udp_enable_departures(int fd) {
    int flags = SOF_TIMESTAMPING_SOFTWARE | SOF_TIMESTAMPING_OPT_TSONLY;
    int stored = 0;
    socklen_t size = sizeof stored;
    // An emulated kernel may accept the option and ignore it.
    if (setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPING, &flags, sizeof flags) < 0 ||
        getsockopt(fd, SOL_SOCKET, SO_TIMESTAMPING, &stored, &size) < 0) {
        return -errno;
    }
    return stored == flags ? 0 : -ENOTSUP;
}

uint64_t clinux_udp_take_departure(int fd) {
    uint64_t departure = 0;
    for (;;) {
        union {
            char bytes[256];
            struct cmsghdr header;
        } space;
        struct msghdr header = {.msg_control = &space, .msg_controllen = sizeof space.bytes};
        if (recvmsg(fd, &header, MSG_ERRQUEUE | MSG_DONTWAIT) < 0) return departure;
        for (struct cmsghdr *control = CMSG_FIRSTHDR(&header); control != NULL;
             control = CMSG_NXTHDR(&header, control)) {
            if (control->cmsg_level != SOL_SOCKET || control->cmsg_type != SO_TIMESTAMPING) continue;
            struct timespec time;
            memcpy(&time, CMSG_DATA(control), sizeof time);
            departure = (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
        }
    }
}

uint32_t clinux_udp_backlog(int fd) {
    uint32_t memory[SK_MEMINFO_WMEM_ALLOC + 1] = {0};
    socklen_t size = sizeof memory;
    return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, memory, &size) < 0 ? 0 : memory[SK_MEMINFO_WMEM_ALLOC];
}

int clinux_udp_send_short(int fd, int family, const struct clinux_outgoing *message, int hops) {
    union send_control room = {0};
    struct sockaddr_storage name;
    struct iovec vector = {(void *)message->bytes, message->count};
    struct msghdr header = {0};
    header.msg_iov = &vector;
    header.msg_iovlen = 1;
    header.msg_name = &name;
    header.msg_namelen = to_kernel(&message->to, family, &name);
    // An IPv6 socket sends to a mapped address through the IPv4 stack, which reads IPv4 options.
    int v4 = is_v4(&message->to);
    add_control(
        &header, &room, v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_TTL : IPV6_HOPLIMIT, &hops,
        sizeof hops);
    add_local_end(&header, &room, &message->to);
    return sendmsg(fd, &header, MSG_DONTWAIT) < 0 ? -errno : 1;
}

// Room for UDP_GRO, IP_TOS or IPV6_TCLASS, the local end, and the timestamps that the kernel adds
// while any process on the machine requests them.
union receive_control {
    char bytes
        [2 * CMSG_SPACE(sizeof(int)) + CMSG_SPACE(sizeof(struct in6_pktinfo)) +
         CMSG_SPACE(3 * sizeof(struct timespec))];
    struct cmsghdr header;
};

static void read_local_end(const struct cmsghdr *control, struct clinux_address *from) {
    struct in6_pktinfo info;
    if (control->cmsg_level == IPPROTO_IP) {
        struct in_pktinfo v4;
        memcpy(&v4, CMSG_DATA(control), sizeof v4);
        memcpy(info.ipi6_addr.s6_addr, mapped_prefix, 12);
        memcpy(info.ipi6_addr.s6_addr + 12, &v4.ipi_addr, 4);
        info.ipi6_ifindex = (unsigned)v4.ipi_ifindex;
    } else {
        memcpy(&info, CMSG_DATA(control), sizeof info);
    }
    if (is_v4(from) ? from->ip[12] == 127 : IN6_IS_ADDR_LOOPBACK(&info.ipi6_addr)) return;
    memcpy(from->local, &info.ipi6_addr, 16);
    from->interface = info.ipi6_ifindex;
}

int clinux_udp_receive(int fd, struct clinux_incoming *messages, int count) {
    struct mmsghdr headers[CLINUX_RECEIVE_LIMIT];
    struct iovec vectors[CLINUX_RECEIVE_LIMIT];
    struct sockaddr_storage names[CLINUX_RECEIVE_LIMIT];
    union receive_control controls[CLINUX_RECEIVE_LIMIT];
    if (count > CLINUX_RECEIVE_LIMIT) count = CLINUX_RECEIVE_LIMIT;
    memset(headers, 0, sizeof(struct mmsghdr) * (size_t)count);
    for (int i = 0; i < count; i++) {
        struct msghdr *header = &headers[i].msg_hdr;
        vectors[i].iov_base = messages[i].bytes;
        vectors[i].iov_len = messages[i].capacity;
        header->msg_iov = &vectors[i];
        header->msg_iovlen = 1;
        header->msg_name = &names[i];
        header->msg_namelen = sizeof names[i];
        header->msg_control = &controls[i];
        header->msg_controllen = sizeof controls[i].bytes;
    }
    int received = recvmmsg(fd, headers, (unsigned)count, MSG_DONTWAIT, NULL);
    if (received < 0) return -errno;
    for (int i = 0; i < received; i++) {
        struct msghdr *header = &headers[i].msg_hdr;
        messages[i].count = headers[i].msg_len;
        messages[i].segment = headers[i].msg_len;
        messages[i].is_truncated = (header->msg_flags & MSG_TRUNC) != 0;
        messages[i].ecn = 0;
        from_kernel(&names[i], &messages[i].from);
        for (struct cmsghdr *control = CMSG_FIRSTHDR(header); control != NULL;
             control = CMSG_NXTHDR(header, control)) {
            if (control->cmsg_level == IPPROTO_UDP && control->cmsg_type == UDP_GRO) {
                int segment;
                memcpy(&segment, CMSG_DATA(control), sizeof segment);
                if (segment > 0) messages[i].segment = (uint32_t)segment;
            } else if (control->cmsg_level == IPPROTO_IP && control->cmsg_type == IP_TOS) {
                messages[i].ecn = *CMSG_DATA(control) & 3;
            } else if (control->cmsg_level == IPPROTO_IPV6 && control->cmsg_type == IPV6_TCLASS) {
                int field;
                memcpy(&field, CMSG_DATA(control), sizeof field);
                messages[i].ecn = (uint8_t)field & 3;
            } else if (
                (control->cmsg_level == IPPROTO_IPV6 && control->cmsg_type == IPV6_PKTINFO) ||
                (control->cmsg_level == IPPROTO_IP && control->cmsg_type == IP_PKTINFO)) {
                read_local_end(control, &messages[i].from);
            }
        }
    }
    return received;
}
