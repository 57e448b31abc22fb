"""WireGuard files as people have them, written for this comparison: what providers hand out, what
panels and routers write, and what editors make of it."""

# Private and public keys made for these files: of the machine that reads them, and of its peer.
CLIENT = ("KIzvj3TjUI2wYPj76f9DBjCeTK5yYBbqWPNwzaBdqHU=", "5/4WLa/rH7r38JN23KqzS3qG9m7N2zvD2jOILjWkE3E=")
SERVER = ("uIPelLulys7B+IVSZSg6Ke4meJUKnV5LOdugutLh80Q=", "TV97YoMbmnQt1w1SM0Oqzqsh2Tv5O0zN54jHCe4HaxI=")
SHARED = "XDbTBt8UPFRHJLHc3pOGKBmpesfGcDdYrNDkUfNneQs="
STRANGER = "orl0T9c5jC04K3fnabYHJWdBBbGNpNPMwJsx+9hsPiE="


def text(interface="", peer="AllowedIPs = 10.9.0.0/24", end="Endpoint = 10.77.0.1:51820",
         address="Address = 10.9.0.2/24", before="", after=""):
    lines = ["[Interface]", "PrivateKey = " + CLIENT[0], address, interface, "", before, "[Peer]",
             "PublicKey = " + SERVER[1], peer, end, after]
    return "\n".join(line for line in lines if line is not None) + "\n"


def stranger(allowed):
    return "[Peer]\nPublicKey = %s\nAllowedIPs = %s\nEndpoint = 10.77.0.9:51820\n" % (STRANGER, allowed)


PLAIN = text()
EVERYTHING = "AllowedIPs = 0.0.0.0/0, ::/0"
BOTH = "Address = 10.9.0.2/32, fd09::2/128"
FORWARD = "iptables -%s FORWARD -i %%i -j ACCEPT; iptables -t nat -%s POSTROUTING -o eth0 -j MASQUERADE"

_TEXTS = {
    # What providers hand out.
    "plain": PLAIN,
    "provider": text("DNS = 10.9.0.1", EVERYTHING, address=BOTH),
    "provider-notes": text("# NetShield = 1\n# Accelerator = on\nDNS = 10.9.0.1", EVERYTHING),
    "two-addresses": text("DNS = 1.1.1.1\nMTU = 1280", "AllowedIPs = 0.0.0.0/0\nAllowedIPs = ::/0",
                          address="Address = 10.9.0.2/32\nAddress = fd09::2/128"),
    "half-routes": text(peer="AllowedIPs = 0.0.0.0/1, 128.0.0.0/1"),
    "half-routes-six": text(peer="AllowedIPs = ::/1, 8000::/1, 10.9.0.0/24", address=BOTH),
    "everything-but-six": text(peer="AllowedIPs = 0.0.0.0/0"),
    "split-names": text("DNS = 10.9.0.1, corp.example"),
    "names-twice": text("DNS = 10.9.0.1,fd09::1\nDNS = home.example", address=BOTH),
    "public-names": text("DNS = 9.9.9.9"),
    "shared-key": text(peer="PresharedKey = " + SHARED + "\nAllowedIPs = 10.9.0.0/24"),
    # What panels, routers and telephones write.
    "panel-server": text("ListenPort = 51821\nPreUp = \nPostUp = " + FORWARD % ("A", "A")
                         + "\nPreDown = \nPostDown = " + FORWARD % ("D", "D"),
                         "AllowedIPs = 10.9.0.1/32", end=""),
    "server-marks": text("ListenPort = 51821", "AllowedIPs = 10.9.0.1/32", end="",
                         before="### begin phone ###", after="### end phone ###"),
    "fixed-port": text("ListenPort = 51820"),
    "any-port": text("ListenPort = 0"),
    "telephone": text("ExcludedApplications = com.example.bank"),
    "saved": text("SaveConfig = true\nListenPort = 51821\nFwMark = 0xca6c"),
    "mark": text("FwMark = 0x1234"),
    "mark-off": text("FwMark = off"),
    "six-endpoint": text(end="Endpoint = [fd77::1]:51820"),
    "six-inside": text(peer="AllowedIPs = fd09::/64", address="Address = fd09::2/64"),
    "keepalive": text(peer="AllowedIPs = 10.9.0.0/24\nPersistentKeepalive = 25"),
    "keepalive-off": text(peer="AllowedIPs = 10.9.0.0/24\nPersistentKeepalive = off"),
    "keepalive-zero": text(peer="AllowedIPs = 10.9.0.0/24\nPersistentKeepalive = 0"),
    # Routes.
    "table-empty": text("Table = "),
    "table-auto": text("Table = auto"),
    "table-off": text("Table = off", "AllowedIPs = 10.9.0.1/32, 10.200.0.0/16"),
    "table-off-everything": text("Table = off", EVERYTHING),
    "table-number": text("Table = 1234", "AllowedIPs = 10.9.0.1/32, 10.200.0.0/16"),
    "more-networks": text(peer="AllowedIPs = 10.9.0.0/24,10.144.0.0/16,10.200.0.0/16"),
    "lan-inside": text(peer="AllowedIPs = 10.9.0.0/24, 10.77.0.0/24"),
    "endpoint-inside": text(peer="AllowedIPs = 10.0.0.0/8"),
    "same-network-twice": text(before=stranger("10.9.0.0/24")),
    "wider-network-too": text(peer="AllowedIPs = 10.9.0.1/32", before=stranger("10.0.0.0/8")),
    "same-peer-twice": text(peer="AllowedIPs = 10.9.0.1/32",
                            after="[Peer]\nPublicKey = " + SERVER[1] + "\nAllowedIPs = 10.9.0.0/24"),
    "host-bits": text(peer="AllowedIPs = 10.9.0.7/24"),
    "no-prefix": text(peer="AllowedIPs = 10.9.0.1", address="Address = 10.9.0.2"),
    # Sizes and commands.
    "mtu": text("MTU = 1380"),
    "mtu-twice": text("MTU = 1420\nMTU = 1380"),
    "mtu-zero": text("MTU = 0"),
    "commands": text("PreUp = true\nPostUp = ip link show %i\nPostUp = true\nPreDown = true\nPostDown = true"),
    "key-by-command": text("PostUp = wg set %i private-key /etc/wireguard/%i.key").replace(
        "PrivateKey = " + CLIENT[0] + "\n", ""),
    # Hands and editors.
    "small-letters": PLAIN.replace("[Interface]", "[interface]").replace("PrivateKey", "privatekey")
    .replace("Address", "address").replace("[Peer]", "[PEER]").replace("AllowedIPs", "allowedips"),
    "no-spaces": PLAIN.replace(" = ", "="),
    "more-spaces": PLAIN.replace("\n", "  \t\n").replace(" = ", "   =  "),
    "notes": PLAIN.replace("/24", "/24 # mine").replace("[Peer]", "# the office\n[Peer] # here"),
    "notes-close": PLAIN.replace("/24", "/24#mine"),
    "last-comma": PLAIN.replace("/24", "/24, "),
}
_BYTES = {
    "no-last-line": PLAIN.rstrip("\n").encode(),
    "foreign-letters": text(before="# Caf\u00e9").encode("latin-1"),
    "windows": PLAIN.replace("\n", "\r\n").encode(),
    "windows-mark": b"\xef\xbb\xbf" + PLAIN.replace("\n", "\r\n").encode(),
}

SHAPES = [(name, value.encode()) for name, value in _TEXTS.items()] + list(_BYTES.items())
