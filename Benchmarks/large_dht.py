"""Responds for a DHT of 200,000 nodes: large_dht.py NETWORK ROUTER VALID_PERCENT

Each node has an address in its own /24 of NETWORK, which must be routed to the loopback interface.
Half of the nodes are gone at any time, and a quarter leave each hour. VALID_PERCENT of them have a
BEP 42 ID. ROUTER responds with random nodes. Prints "ready" once it listens.
"""

import bisect
import ipaddress
import random
import socket
import struct
import sys
import time
from hashlib import sha1

from libtorrent import bdecode, bencode

SIZE, BUCKET, PORT, SESSION = 200_000, 8, 6881, 3600
IP_PKTINFO = 8


def crc32c(number: int) -> int:
    """Returns the checksum of a number's four bytes."""
    crc = 0xFFFFFFFF
    for byte in number.to_bytes(4, "big"):
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def new_id(address: int, is_valid: bool) -> int:
    bits = random.getrandbits(160)
    if not is_valid:
        return bits
    prefix = crc32c(address & 0x030F3FFF | (bits & 7) << 29) >> 11
    return prefix << 139 | bits & (1 << 139) - 1


class LargeDHT:
    """Computes the routing tables from the sorted IDs."""

    def __init__(self, first_address: int, valid_share: float) -> None:
        addresses = (first_address + 256 * number + 9 for number in range(SIZE))
        self.nodes = sorted((new_id(ip, random.random() < valid_share), ip) for ip in addresses)
        self.positions = {ip: position for position, (_, ip) in enumerate(self.nodes)}
        self.items: dict[tuple[int, int, bytes], dict] = {}

    def encode(self, positions: list[int]) -> bytes:
        nodes = (self.nodes[position] for position in positions)
        return b"".join(id.to_bytes(20, "big") + struct.pack("!IH", ip, PORT) for id, ip in nodes)

    def closest(self, target: int, position: int) -> list[int]:
        """Returns a node's bucket for the target, filled up with the closest nodes."""
        free_bits = max((self.nodes[position][0] ^ target).bit_length() - 1, 0)
        near = range(0)
        while len(near) < BUCKET:
            first = target >> free_bits << free_bits
            near = range(*(bisect.bisect(self.nodes, (id,)) for id in (first, first + (1 << free_bits))))
            free_bits += 1
        known = random.Random(position).sample(near, BUCKET) if len(near) > 3 * BUCKET else near
        return sorted(known, key=lambda other: self.nodes[other][0] ^ target)[:BUCKET]

    def respond(self, method: bytes, query: dict, address: int) -> dict | None:
        """Returns the body of a node's response, or None if the node is gone."""
        position = self.positions.get(address)
        if position is None:
            return None
        session = int(time.monotonic() + position * 7919) // SESSION
        if random.Random(position << 32 | session).random() < 0.5:
            return None
        response = {b"id": self.nodes[position][0].to_bytes(20, "big")}
        if method == b"put":
            slot = (position, session, sha1(query[b"k"] + query.get(b"salt", b"")).digest())
            item = {key: query[key] for key in (b"k", b"seq", b"sig", b"v")}
            stored = self.items.get(slot, item)
            if stored != item and query.get(b"cas", stored[b"seq"]) != stored[b"seq"]:
                return {b"y": b"e", b"e": [301, b"unexpected sequence number"]}
            if stored != item and item[b"seq"] <= stored[b"seq"]:
                return {b"y": b"e", b"e": [302, b"old sequence number"]}
            self.items[slot] = item
        elif method in (b"find_node", b"get") and query.get(b"want") != []:
            target = int.from_bytes(query[b"target"], "big")
            response[b"nodes"] = self.encode(self.closest(target, position))
        if method == b"get":
            response[b"token"] = b"1234"
            item = self.items.get((position, session, query[b"target"]))
            if item:
                response |= item if item[b"seq"] > query.get(b"seq", -1) else {b"seq": item[b"seq"]}
        return {b"y": b"r", b"r": response}


def main(network: str, router: str, valid_percent: str) -> None:
    dht = LargeDHT(int(ipaddress.ip_network(network)[0]), int(valid_percent) / 100)
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    udp.bind(("", PORT))
    print("ready", flush=True)
    while True:
        datagram, control, _, source = udp.recvmsg(2048, 64)
        address = control[0][2][8:12]
        message = bdecode(datagram)
        if not isinstance(message, dict) or message.get(b"y") != b"q":
            continue
        if address == socket.inet_aton(router):
            nodes = dht.encode(random.sample(range(SIZE), BUCKET))
            body = {b"y": b"r", b"r": {b"id": bytes(20), b"nodes": nodes}}
        else:
            body = dht.respond(message[b"q"], message[b"a"], int.from_bytes(address, "big"))
        if body:
            body |= {b"t": message[b"t"], b"ip": socket.inet_aton(source[0]) + struct.pack("!H", source[1])}
            sender = (socket.IPPROTO_IP, IP_PKTINFO, bytes(4) + address + bytes(4))
            udp.sendmsg([bencode(body)], [sender], 0, source)


main(*sys.argv[1:])
