// Socket lookup steering (BPF_PROG_TYPE_SK_LOOKUP, Linux 5.9). The program that is loaded here reads:
//
//     if (local port, family and local address match)
//         if ((socket = sockets[protocol == TCP])) assign(socket);
//     return SK_PASS;
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/bpf.h>
#include <netinet/in.h>
#include <stddef.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "CLinux.h"

struct program {
    // The longest program, for IPv6, has 32 instructions.
    struct bpf_insn code[40];
    int count;
};

static void emit(struct program *program, int code, int target, int source, int offset, int value) {
    program->code[program->count++] = (struct bpf_insn){
        .code = code, .dst_reg = target, .src_reg = source, .off = offset, .imm = value};
}

// The offset of a jump to the final `return SK_PASS`, until its position is known.
enum { to_end = -1 };

static void require_field(struct program *program, int field, uint32_t value) {
    emit(program, BPF_LDX | BPF_MEM | BPF_W, 2, 6, field, 0);
    emit(program, BPF_JMP32 | BPF_JNE | BPF_K, 2, 0, to_end, (int)value);
}

static void assemble(struct program *p, const uint8_t *address, int size, uint16_t port, int map) {
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 6, 1, 0, 0);
    require_field(p, offsetof(struct bpf_sk_lookup, local_port), port);
    require_field(p, offsetof(struct bpf_sk_lookup, family), size == 4 ? AF_INET : AF_INET6);
    int field = size == 4 ? offsetof(struct bpf_sk_lookup, local_ip4)
                          : offsetof(struct bpf_sk_lookup, local_ip6);
    for (int offset = 0; offset < size; offset += 4) {
        uint32_t word;
        memcpy(&word, address + offset, sizeof word);
        require_field(p, field + offset, word);
    }
    // The map key, on the stack: 0 for UDP, 1 for TCP.
    emit(p, BPF_ST | BPF_MEM | BPF_W, 10, 0, -4, 0);
    emit(p, BPF_LDX | BPF_MEM | BPF_W, 2, 6, offsetof(struct bpf_sk_lookup, protocol), 0);
    emit(p, BPF_JMP32 | BPF_JNE | BPF_K, 2, 0, 1, IPPROTO_TCP);
    emit(p, BPF_ST | BPF_MEM | BPF_W, 10, 0, -4, 1);
    emit(p, BPF_LD | BPF_IMM | BPF_DW, 1, BPF_PSEUDO_MAP_FD, 0, map);
    emit(p, 0, 0, 0, 0, 0);
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 2, 10, 0, 0);
    emit(p, BPF_ALU64 | BPF_ADD | BPF_K, 2, 0, 0, -4);
    emit(p, BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_map_lookup_elem);
    emit(p, BPF_JMP | BPF_JEQ | BPF_K, 0, 0, to_end, 0);
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 7, 0, 0, 0);
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 1, 6, 0, 0);
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 2, 7, 0, 0);
    // Another server may have joined the socket's SO_REUSEPORT group.
    emit(p, BPF_ALU64 | BPF_MOV | BPF_K, 3, 0, 0, BPF_SK_LOOKUP_F_NO_REUSEPORT);
    emit(p, BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_sk_assign);
    emit(p, BPF_ALU64 | BPF_MOV | BPF_X, 1, 7, 0, 0);
    emit(p, BPF_JMP | BPF_CALL, 0, 0, 0, BPF_FUNC_sk_release);
    for (int index = 0; index < p->count; index++) {
        if (p->code[index].off == to_end) p->code[index].off = p->count - index - 1;
    }
    emit(p, BPF_ALU64 | BPF_MOV | BPF_K, 0, 0, 0, SK_PASS);
    emit(p, BPF_JMP | BPF_EXIT, 0, 0, 0, 0);
}

// Runs a command and clears `request` for the next one: the kernel rejects nonzero unused bytes.
static int run(int command, union bpf_attr *request) {
    int result = (int)syscall(SYS_bpf, command, request, sizeof *request);
    memset(request, 0, sizeof *request);
    return result < 0 ? -errno : result;
}

static int attach(int map, const uint8_t *address, int size, uint16_t port) {
    struct program program = {.count = 0};
    assemble(&program, address, size, port, map);
    union bpf_attr request;
    memset(&request, 0, sizeof request);
    request.prog_type = BPF_PROG_TYPE_SK_LOOKUP;
    request.expected_attach_type = BPF_SK_LOOKUP;
    request.insns = (uintptr_t)program.code;
    request.insn_cnt = program.count;
    request.license = (uintptr_t) "";
    strcpy(request.prog_name, "edgevpn_steer");
    int loaded = run(BPF_PROG_LOAD, &request);
    if (loaded < 0) return loaded;
    int network = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    request.link_create.prog_fd = loaded;
    request.link_create.target_fd = network;
    request.link_create.attach_type = BPF_SK_LOOKUP;
    int link = network < 0 ? -errno : run(BPF_LINK_CREATE, &request);
    if (network >= 0) close(network);
    close(loaded);
    return link;
}

int clinux_steer(const uint8_t *address, int size, uint16_t port, int udp, int tcp) {
    if (size != 4 && size != 16) return -EINVAL;
    union bpf_attr request;
    memset(&request, 0, sizeof request);
    request.map_type = BPF_MAP_TYPE_SOCKMAP;
    request.key_size = sizeof(uint32_t);
    request.value_size = sizeof(uint64_t);
    request.max_entries = 2;
    int map = run(BPF_MAP_CREATE, &request);
    if (map < 0) return map;
    int result = 0;
    for (uint32_t key = 0; key < 2 && result == 0; key++) {
        uint64_t descriptor = key == 0 ? udp : tcp;
        request.map_fd = map;
        request.key = (uintptr_t)&key;
        request.value = (uintptr_t)&descriptor;
        result = run(BPF_MAP_UPDATE_ELEM, &request);
    }
    if (result == 0) result = attach(map, address, size, port);
    // The BPF program holds a reference to the map.
    close(map);
    return result;
}
