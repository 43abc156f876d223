"""Test node for the Maelstrom workloads, optionally with one injected bug: node.py WORKLOAD [MISTAKE].

Each request runs in a separate thread, so that it can block on other nodes and on services.
"""

import json
import sys
import threading

workload = sys.argv[1]
mistake = sys.argv[2] if len(sys.argv) > 2 else ""
GOSSIP_SECONDS = 0.05
OVERLAP_SECONDS = 0.02  # makes transactions overlap, even on a slow machine

lock = threading.RLock()
me = ""
nodes = []
last_id = 0
waiting = {}


class Failure(Exception):
    """An error response."""

    def __init__(self, code, text=""):
        super().__init__(text)
        self.code = code


def send(dest, body):
    with lock:
        sys.stdout.write(json.dumps({"src": me, "dest": dest, "body": body}) + "\n")
        sys.stdout.flush()


def ask(dest, body, seconds=1.0):
    """Sends a request and waits for its response."""
    global last_id
    answer = threading.Event()
    with lock:
        last_id += 1
        number = last_id
        waiting[number] = answer
    send(dest, {**body, "msg_id": number})
    if not answer.wait(seconds):
        raise Failure(0, "no answer")
    if answer.body["type"] == "error":
        raise Failure(answer.body["code"], answer.body.get("text", ""))
    return answer.body


# -------------------------------------------------------------------------------- gossip-based workloads

elements = []
acknowledged = {}  # node -> elements that it is known to have
counts = {}  # node -> its increments


def spread():
    while True:
        threading.Event().wait(GOSSIP_SECONDS)
        for node in nodes:
            if node != me:
                spread_to(node)


def spread_to(node):
    if workload in ("g-counter", "pn-counter"):
        with lock:
            body = {"type": "counts", "counts": dict(counts)}
        return send(node, body)
    with lock:
        known = acknowledged.setdefault(node, set())
        new = [element for element in elements if element not in known]
        if mistake == "sent-is-received":
            known.update(new)
    if new:
        send(node, {"type": "elements", "elements": new})


def take_elements(src, body):
    with lock:
        elements.extend(element for element in body["elements"] if element not in elements)
    send(src, {"type": "have", "elements": body["elements"]})


def take_counts(_, body):
    with lock:
        for node, count in body["counts"].items():
            if mistake == "adds-up-again" and node != me:
                counts[node] = counts.get(node, []) + count
            elif node != me:
                # A node's count is the list of its adds, so the longer list is the newer one.
                counts[node] = max(counts.get(node, []), count, key=len)


def add(body):
    with lock:
        if "delta" in body:
            counts[me] = counts.get(me, []) + [body["delta"]]
        else:
            elements.append(body.get("element", body.get("message")))
    return {}


def total():
    return sum(sum(count) for count in counts.values())


# -------------------------------------------------------------------------------- service-based workloads

def store(body):
    service = {"stale": "seq-kv", "forgetful": "lww-kv"}.get(mistake, "lin-kv")
    answer = ask(service, {name: body[name] for name in body if name != "msg_id"})
    return {"value": answer["value"]} if "value" in answer else {}


def transact(body):
    """Stores the entire state as one value and updates it with compare-and-set."""
    try:
        state = ask("lin-kv", {"type": "read", "key": "state"})["value"]
    except Failure as failure:
        if failure.code != 20:
            raise
        state = {}
    new, done = dict(state), []
    for function, key, value in body["txn"]:
        name = str(key)
        if function == "append":
            new[name] = new.get(name, []) + [value]
        elif function == "w":
            new[name] = value
        else:
            value = new.get(name)
        done.append([function, key, value])
    if mistake == "overwrites":
        threading.Event().wait(OVERLAP_SECONDS)
        ask("lin-kv", {"type": "write", "key": "state", "value": new})
    else:
        swap = {"type": "cas", "key": "state", "from": state, "to": new, "create_if_not_exists": True}
        try:
            ask("lin-kv", swap)
        except Failure as failure:
            raise Failure(30 if failure.code == 22 else failure.code)
    return {"txn": done}


# -------------------------------------------------------------------------------- workloads with a single owner node

logs = {}
committed = {}


def log_request(body):
    keeper = me if mistake == "everybody-keeps" else nodes[0]
    if me != keeper:
        answer = ask(keeper, {name: body[name] for name in body if name != "msg_id"})
        return {name: answer[name] for name in answer if name not in ("type", "in_reply_to")}
    with lock:
        if body["type"] == "send":
            log = logs.setdefault(body["key"], [])
            log.append(body["msg"])
            return {"offset": len(log) - 1}
        if body["type"] == "poll":
            skip = 1 if mistake == "skips" else 0
            return {"msgs": {
                key: [[at, message] for at, message in enumerate(logs.get(key, []))
                      if at >= offset and (at == offset or at % 5 != 4 or not skip)]
                for key, offset in body["offsets"].items()
            }}
        if body["type"] == "commit_offsets":
            for key, offset in body["offsets"].items():
                committed[key] = max(committed.get(key, 0), offset)
            return {}
        return {"offsets": {key: committed[key] for key in body["keys"] if key in committed}}


# -------------------------------------------------------------------------------- requests

ids = 0


def generate(_):
    global ids
    with lock:
        ids += 1
        return {"id": ids if mistake == "counts-alone" else f"{me}.{ids}"}


def handle(body):
    kind = body["type"]
    if kind == "echo":
        return {"echo": body["echo"][:12] if mistake == "shortens" else body["echo"]}
    if kind == "generate":
        return generate(body)
    if kind == "topology":
        return {}
    if kind in ("add", "broadcast"):
        return add(body)
    if kind == "txn":
        return transact(body)
    if workload == "kafka":
        return log_request(body)
    if workload == "lin-kv":
        return store(body)
    if kind == "read":
        with lock:
            if workload == "broadcast":
                return {"messages": elements}
            return {"value": elements if workload == "g-set" else total()}
    raise Failure(10, f"there is no {kind}")


def answer(src, body):
    try:
        result = {"type": f"{body['type']}_ok", **handle(body)}
    except Failure as failure:
        result = {"type": "error", "code": failure.code, "text": str(failure)}
    send(src, {**result, "in_reply_to": body["msg_id"]})


for line in sys.stdin:
    message = json.loads(line)
    source, request = message["src"], message["body"]
    if request["type"] == "init":
        me, nodes = request["node_id"], request["node_ids"]
        send(source, {"type": "init_ok", "in_reply_to": request["msg_id"]})
        threading.Thread(target=spread, daemon=True).start()
    elif "in_reply_to" in request:
        event = waiting.pop(request["in_reply_to"], None)
        if event:
            event.body = request
            event.set()
    elif request["type"] == "elements":
        take_elements(source, request)
    elif request["type"] == "have":
        with lock:
            acknowledged.setdefault(source, set()).update(request["elements"])
    elif request["type"] == "counts":
        take_counts(source, request)
    else:
        threading.Thread(target=answer, args=(source, request), daemon=True).start()
