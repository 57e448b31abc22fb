"""Real TCP, UDP and ping for PacketFilterTests.

serve ADDRESS...      echoes the services, and prints the label of each request that arrives
probe FILE            sends the requests in FILE, and prints the label of each that gets a response
explain SOCKET FILE   prints the label of each request that `access explain` allows
hold ADDRESS          uses one TCP connection until it fails

A line of FILE is: label, source, destination address, service, and the expected result.
"""

import http.client
import json
import socket
import subprocess
import sys
import threading
import time

# More than one GSO segment, and more than one fragment.
TCP_SIZE = 30000
UDP_SIZE = 3000


def show(text):
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def spawn(function, *arguments):
    thread = threading.Thread(target=function, args=arguments)
    thread.start()
    return thread


def open_socket(address, kind):
    return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)


def receive(connection):
    data = b""
    while len(data) < TCP_SIZE and (part := connection.recv(TCP_SIZE - len(data))):
        data += part
    return data


def echo_stream(connection):
    with connection:
        while data := receive(connection):
            show(data.decode().strip())
            connection.sendall(data)


def accept(listener):
    while True:
        spawn(echo_stream, listener.accept()[0])


def echo_datagrams(listener):
    while True:
        data, sender = listener.recvfrom(UDP_SIZE)
        show(data.decode().strip())
        listener.sendto(data, sender)


def serve(*addresses):
    for address in addresses:
        for port in (22, 443, 8883):
            listener = open_socket(address, socket.SOCK_STREAM)
            listener.bind((address, port))
            listener.listen(64)
            spawn(accept, listener)
        for port in (5000, 5001):
            listener = open_socket(address, socket.SOCK_DGRAM)
            listener.bind((address, port))
            spawn(echo_datagrams, listener)
    show("ready")


def gets_response(label, address, service):
    if service == "ping":
        words = ["ping", "-n", "-c", "1", "-W", "2", "-s", str(UDP_SIZE), address]
        return subprocess.run(words, capture_output=True).returncode == 0
    is_tcp = service.startswith("tcp")
    with open_socket(address, socket.SOCK_STREAM if is_tcp else socket.SOCK_DGRAM) as client:
        client.settimeout(2)
        data = label.ljust(TCP_SIZE if is_tcp else UDP_SIZE).encode()
        try:
            client.connect((address, int(service[4:])))
            client.sendall(data)
            return (receive(client) if is_tcp else client.recv(UDP_SIZE)) == data
        except OSError:
            return False


def probe_one(label, _, address, service, expected):
    # Only a request that should succeed is repeated, in case the machine is overloaded.
    for _ in range(10 if expected == "true" else 1):
        if gets_response(label, address, service):
            return show(label)
        time.sleep(0.2)


def probe(path):
    for line in open(path):
        spawn(probe_one, *line.split())


def explain(api, path):
    for line in open(path):
        label, source, address, service, _ = line.split()
        connection = http.client.HTTPConnection("localhost")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(api)
        connection.request("GET", f"/v1/access/explain/{source}/{address}/{service}")
        if json.load(connection.getresponse())["allowed"]:
            show(label)
        connection.close()


def hold(address):
    client = socket.create_connection((address, 22))
    try:
        while True:
            client.sendall(b"held".ljust(TCP_SIZE))
            receive(client)
            show("connected")
            time.sleep(0.2)
    except ConnectionResetError:
        show("reset")


{"serve": serve, "probe": probe, "explain": explain, "hold": hold}[sys.argv[1]](*sys.argv[2:])
