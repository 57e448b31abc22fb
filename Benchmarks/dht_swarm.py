"""Runs libtorrent DHT nodes that come and go: dht_swarm.py ADDRESS...

The first node stays online. Every 20 s another one stops, and it returns with a new ID after
two minutes. Prints "ready" once the nodes know each other.
"""

import random
import sys
import time

import libtorrent

PORT = 6881
addresses = sys.argv[1:]


def start(address):
    # A few nodes serve all sites here, so their total rate is not limited. That per address is.
    return libtorrent.session({
        "listen_interfaces": f"{address}:{PORT}", "dht_bootstrap_nodes": "", "enable_lsd": False,
        "enable_upnp": False, "enable_natpmp": False, "dht_upload_rate_limit": 10_000_000,
        "dht_max_dht_items": 10_000,
    })


def introduce(session):
    for address in random.sample(addresses, min(len(addresses), 20)):
        session.add_dht_node((address, PORT))


online = {address: start(address) for address in addresses}
for _ in range(5):
    time.sleep(3)
    for node in online.values():
        introduce(node)
time.sleep(10)
print("ready", flush=True)

offline = []
while True:
    time.sleep(20)
    offline.append(random.choice([address for address in online if address != addresses[0]]))
    del online[offline[-1]]
    if len(offline) > 6:
        returning = offline.pop(0)
        online[returning] = start(returning)
        time.sleep(0.5)
        introduce(online[returning])
