"""Runs libtorrent DHT nodes: libtorrent_node.py strict|lenient OWN,... CONTACT,... COMMAND...

The first node runs the commands in order, and retries each until it succeeds:

    size=N                     waits for N nodes in its routing table
    put=SEED,PUBLIC,SALT,TEXT  stores a mutable item
    get=PUBLIC,SALT,TEXT       waits until a lookup returns TEXT, or no item if TEXT is empty
    iput=TEXT, iget=TARGET     stores or reads an immutable item
    announce=HASH              announces itself as a peer
    peers=HASH[,PEER]          waits for any peer, or for PEER
    hold                       keeps running
"""

import hashlib, sys, time
import libtorrent as lt

mode, own, contacts = sys.argv[1], sys.argv[2].split(","), sys.argv[3].split(",")
kinds = lt.alert.category_t
options = {
    "enable_dht": True, "dht_bootstrap_nodes": "", "enable_lsd": False,
    "enable_upnp": False, "enable_natpmp": False,
    "alert_mask": kinds.dht_notification | kinds.dht_operation_notification
    | kinds.error_notification,
}
if mode == "lenient":
    options.update({
        "dht_upload_rate_limit": 1000000, "dht_block_ratelimit": 1000,
        "dht_block_timeout": 1,
    })
    for name in ["dht_restrict_routing_ips", "dht_restrict_search_ips",
                 "dht_enforce_node_id", "dht_prefer_verified_node_ids",
                 "dht_ignore_dark_internet"]:
        options[name] = False
sessions = [lt.session({**options, "listen_interfaces": address}) for address in own]
first = sessions[0]

start = time.time()

def say(*words):
    print(*words, f"after {time.time() - start:.1f} s", flush=True)

def expanded(seed):
    half = bytearray(hashlib.sha512(seed).digest())
    half[0] &= 248
    half[31] = half[31] & 63 | 64
    return bytes(half)

def text(alert):
    # A lookup can end without the item, for example under packet loss. `item` then raises.
    if alert.seq == 0:
        return b""
    return alert.item["value"] if isinstance(alert.item, dict) else alert.item

def introduce():
    for session in sessions:
        for contact in contacts:
            ip, port = contact.rsplit(":", 1)
            session.add_dht_node((ip, int(port)))

def await_alert(kind, accept, seconds):
    end = time.time() + seconds
    while time.time() < end:
        first.wait_for_alert(100)
        for alert in first.pop_alerts():
            if type(alert).__name__ == kind and accept(alert):
                return alert
    return None

def until(begin, kind, accept):
    while True:
        begin()
        alert = await_alert(kind, accept, 8)
        if alert:
            return alert
        say("again")
        # libtorrent drops a node after one unanswered query.
        introduce()

# Each put ends with one alert, which must not be mistaken for the next put's. One of the successes
# can be the node's own copy, and one other copy is too few under packet loss. If the lookup misses
# the previous value, libtorrent reuses its sequence number.
def put(begin, former=None):
    while True:
        begin()
        alert = await_alert("dht_put_alert", lambda a: True, 60)
        if alert is None:
            sys.exit("a put did not end")
        if alert.num_success > 2 and (former is None or alert.seq > former):
            return alert
        say("again")
        introduce()

for _ in range(2):
    introduce()
    time.sleep(0.5)
number = 0
announce = lambda: None
for word in sys.argv[4:]:
    name, _, rest = word.partition("=")
    args = rest.split(",")
    if name == "size":
        while first.status().dht_nodes < int(args[0]):
            introduce()
            time.sleep(0.3)
        say("size", first.status().dht_nodes)
    elif name == "put":
        private = expanded(bytes.fromhex(args[0]))
        public = bytes.fromhex(args[1])
        alert = put(lambda: first.dht_put_mutable_item(
            private, public, args[3].encode(), args[2].encode()), number)
        number = alert.seq
        say("put", alert.num_success)
    elif name == "get":
        public = bytes.fromhex(args[0])
        alert = until(
            lambda: first.dht_get_mutable_item(public, args[1].encode()),
            "dht_mutable_item_alert",
            lambda a: a.authoritative and text(a) == args[2].encode())
        say("got", alert.seq, text(alert))
    elif name == "iput":
        alert = put(lambda: first.dht_put_immutable_item(args[0].encode()))
        say("iput", alert.num_success)
    elif name == "iget":
        target = lt.sha1_hash(bytes.fromhex(args[0]))
        alert = until(
            lambda: first.dht_get_immutable_item(target),
            "dht_immutable_item_alert", lambda a: "uninit" not in a.message())
        say("iget", alert.message())
    elif name == "announce":
        torrent = lt.parse_magnet_uri("magnet:?xt=urn:btih:" + args[0])
        torrent.save_path = "."
        handle = first.add_torrent(torrent)
        announce = handle.force_dht_announce
        announce()
        say("announced")
    elif name == "peers":
        target = lt.sha1_hash(bytes.fromhex(args[0]))
        alert = until(
            lambda: first.dht_get_peers(target),
            "dht_get_peers_reply_alert",
            lambda a: {f"{ip}:{port}" for ip, port in a.peers()} >= set(args[1:])
            and len(a.peers()) > 0)
        say("peers", " ".join(f"{ip}:{port}" for ip, port in alert.peers()))
    elif name == "hold":
        say("holding")
        while True:
            # libtorrent does not report whether an announcement was stored.
            await_alert("", lambda a: False, 5)
            announce()
