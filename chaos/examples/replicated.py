"""Example primary-backup store in Python: the first node is the leader, and the others are replicas.

    replicated.py PORT PEERS DATA [--read-copies]

Requests go through the leader, which acknowledges a write and then replicates it. With --read-copies, each node
serves reads from its local replica. That is faster but not linearizable, because a replica may be stale.
"""

import json
import os
import queue
import sys
import threading
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

port = int(sys.argv[1])
peers = [peer for peer in sys.argv[2].split(",") if peer]
log_path = os.path.join(sys.argv[3], "log")
reads_copies = "--read-copies" in sys.argv

# The chaos runner allocates ports in node order, so every node agrees on which port is the lowest.
leader = min(peers + [f"127.0.0.1:{port}"], key=lambda address: int(address.split(":")[1]))
leads = leader.endswith(f":{port}")

values = {}
lock = threading.Lock()
copies = queue.Queue()


def load():
    if os.path.exists(log_path):
        with open(log_path, "rb+") as file:
            # A crash may have torn the last line, which was never acknowledged.
            data = file.read()
            whole = data[: data.rfind(b"\n") + 1]
            file.truncate(len(whole))
        values.update(json.loads(line) for line in whole.splitlines())


load()
log = open(log_path, "a")


def keep(key, value):
    """Makes a write durable, then visible. The caller must hold the lock."""
    log.write(json.dumps([key, value]) + "\n")
    log.flush()
    os.fsync(log.fileno())
    values[key] = value


def send(address, method, path, body=None):
    request = urllib.request.Request(f"http://{address}{path}", data=body, method=method)
    with urllib.request.urlopen(request, timeout=1) as response:
        return response.status, response.read()


def hand_on():
    """Sends writes to the other nodes in order. A node that is unreachable misses them."""
    while True:
        path, body = copies.get()
        for peer in peers:
            try:
                send(peer, "POST", path, body)
            except OSError:
                pass


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body=b"{}"):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def forward(self, method, body=None):
        try:
            self.answer(*send(leader, method, self.path, body))
        except urllib.error.HTTPError as error:
            self.answer(error.code, error.read())
        except OSError:
            self.answer(504)  # The leader may have applied the request.

    def do_GET(self):
        if self.path == "/health":
            return self.answer(200)
        if not leads and not reads_copies:
            return self.forward("GET")
        with lock:
            if self.path not in values:
                return self.answer(404)
            self.answer(200, json.dumps({"value": values[self.path]}).encode())

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if not leads:
            return self.forward("PUT", body)
        with lock:
            status = 200 if self.path in values else 201
            keep(self.path, json.loads(body))
            copies.put((self.path, body))
        self.answer(status)

    def do_POST(self):  # A replicated write from the leader.
        body = self.rfile.read(int(self.headers["Content-Length"]))
        with lock:
            keep(self.path, json.loads(body))
        self.answer(200)

    def log_message(self, *_):
        pass


threading.Thread(target=hand_on, daemon=True).start()
ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()
