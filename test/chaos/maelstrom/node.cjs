// JavaScript test node for some Maelstrom workloads, like node.py: node.cjs WORKLOAD [MISTAKE].

const readline = require("node:readline");

const [workload, mistake] = process.argv.slice(2);
const GOSSIP_MS = 50;

let me = "";
let nodes = [];
let neighbours = [];
let lastId = 0;
let ids = 0;
const waiting = new Map();
/** All broadcast messages, and for each neighbour those that it has not acknowledged. */
const messages = new Set();
const unsent = new Map();

/** Serializes a message, writing 64-bit integers as JSON numbers. */
function textOf(message) {
  const text = JSON.stringify(
    message,
    (_, value) => typeof value === "bigint" ? `#${value}#` : value,
  );
  return text.replaceAll(/"#(\d+)#"/g, "$1");
}

function send(dest, body) {
  process.stdout.write(textOf({ src: me, dest, body }) + "\n");
}

function ask(dest, body) {
  const id = ++lastId;
  send(dest, { ...body, msg_id: id });
  return new Promise((resolve, reject) => waiting.set(id, { resolve, reject }));
}

function take(message, from) {
  if (messages.has(message)) return;
  messages.add(message);
  for (const node of neighbours) if (node !== from) unsent.get(node).add(message);
}

function gossip() {
  for (const [node, missing] of unsent) {
    if (missing.size > 0) send(node, { type: "gossip", messages: [...missing] });
    // Injected bug: treat a sent message as delivered, so that a dropped one is never resent.
    if (mistake === "sent-is-received") missing.clear();
  }
}

const handlers = {
  init({ node_id, node_ids }) {
    me = node_id;
    nodes = node_ids;
    setInterval(gossip, GOSSIP_MS);
    return {};
  },
  echo: ({ echo }) => ({ echo }),
  // Use 64-bit IDs, which are common and exceed the precision of a JavaScript number.
  generate: () => {
    const node = mistake === "counts-alone" ? 0 : nodes.indexOf(me);
    return { id: (1n << 62n) + (BigInt(node) << 20n) + BigInt(++ids) };
  },
  topology({ topology }) {
    neighbours = topology[me];
    for (const node of neighbours) unsent.set(node, new Set());
    return {};
  },
  broadcast({ message }) {
    take(message, me);
    return {};
  },
  async read(body) {
    if (workload === "broadcast") return { messages: [...messages] };
    const { value } = await ask(mistake === "stale" ? "seq-kv" : "lin-kv", body);
    return { value };
  },
  write: (body) => ask(mistake === "stale" ? "seq-kv" : "lin-kv", body).then(() => ({})),
  cas: (body) => ask(mistake === "stale" ? "seq-kv" : "lin-kv", body).then(() => ({})),
};

async function answer(src, { msg_id, ...body }) {
  try {
    const result = await handlers[body.type](body);
    send(src, { ...result, type: `${body.type}_ok`, in_reply_to: msg_id });
  } catch (error) {
    send(src, {
      type: "error",
      code: error.code ?? 13,
      text: error.text ?? String(error),
      in_reply_to: msg_id,
    });
  }
}

readline.createInterface({ input: process.stdin }).on("line", (line) => {
  const { src, body } = JSON.parse(line);
  if (body.in_reply_to !== undefined) {
    const { resolve, reject } = waiting.get(body.in_reply_to);
    waiting.delete(body.in_reply_to);
    return body.type === "error" ? reject(body) : resolve(body);
  }
  if (body.type === "gossip") {
    for (const message of body.messages) take(message, src);
    return send(src, { type: "received", messages: body.messages });
  }
  if (body.type === "received") {
    for (const message of body.messages) unsent.get(src)?.delete(message);
    return;
  }
  answer(src, body);
});
