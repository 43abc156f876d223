// A user's workload of registers, correct or with one mistake. A mistake that hides bugs meets a
// broken store, and one that invents bugs meets a correct store.

const CORRECT = `
const step = (state, { input, output }) =>
  input.f === "put" ? input.value : output === state ? state : undefined;
const model = { init: () => null, partition: ({ input }) => input.key, step };
const put = ({ key, value }, node) => node.request("PUT", "/key/" + key, { json: value });
const get = async ({ key }, node) => (await node.request("GET", "/key/" + key)).json().value ?? null;
const correct = {
  kinds: ["put", "get"],
  reads: ["get"],
  model,
  *generate({ random }) {
    for (let value = 1;; value++) {
      const key = "w" + value % 2;
      yield random() < 0.5 ? { f: "put", key, value } : { f: "get", key };
    }
  },
  perform: async (op, node) => op.f === "put" ? void await put(op, node) : await get(op, node),
};`;

const withStep = (step) => `model: { ...model, step: ${step} }`;

const IN_BACKGROUND = `perform: (op, node) => correct.perform(op, node)
  .finally(() => void put({ key: "audit", value: 1 }, node).catch(() => {}))`;
/** Gives up on every tenth write at once. */
const WITH_TIMEOUT = `perform: (op, node) =>
  Promise.race([correct.perform(op, node), ...op.value % 10 === 0 ? ["timeout"] : []])`;

const AS_TEXT =
  `perform: async (op, node) => (await correct.perform(op, node))?.toString() ?? null`;
const WITH_DEFAULT = `model: { ...model, init: () => 1 }, ${AS_TEXT.replace("?? null", "?? 1")}`;

/** Starts a process that inherits the workload's pipes, and would keep them open. */
const START_PROCESS = `new Deno.Command("sleep", { args: ["90"] }).spawn()`;

const LOST_REPLIES = "--nemesis clients-lost-replies --time-limit 5s --schedule concurrent";
const CACHED = `model: undefined, check: () => [],
  perform: (op, node) => op.f === "put" ? correct.perform(op, node) : null`;
/** Only the reads reach the store. */
const AVOIDS_PROXY = `model: undefined, check: () => [],
  *generate() {
    for (let value = 1;; value++) yield { f: value % 12 === 0 ? "get" : "put", key: "w", value };
  },
  perform: (op, node) => op.f === "get" ? get(op, node) : null`;
/** On one connection, reads a price and then charges it. A lost reply makes it charge again. */
const RETRIES_AFTER_READ = `model: undefined, kinds: ["order"], reads: [],
  openClient: ({ host, port }) => ({ address: { hostname: host, port } }),
  closeClient: ({ socket }) => socket?.close(),
  *generate() { for (let id = 1;; id++) yield { f: "order", id }; },
  async perform({ id }, { client }) {
    const send = async (method, key, body = "") => {
      const head = " HTTP/1.1\\r\\nHost: a\\r\\nContent-Length: " + body.length + "\\r\\n\\r\\n";
      const bytes = new Uint8Array(1000);
      try {
        client.socket ??= await Deno.connect(client.address);
        await client.socket.write(new TextEncoder().encode(method + " /key/" + key + head + body));
        if (await client.socket.read(bytes)) return Number(new TextDecoder().decode(bytes).slice(9, 12));
      } catch {}
      client.socket?.close();
      client.socket = undefined;
    };
    while (!await send("GET", "price"));
    for (let attempt = 1; !await send("PUT", "paid" + id + "-" + attempt, "1"); attempt++);
    return await send("GET", "paid" + id + "-2") === 200 && await send("GET", "paid" + id + "-1") === 200;
  },
  check: (history) => history.filter(({ output }) => output)
    .map((order) => ({ anomaly: "double charge", message: "order " + order.input.id }))`;
/** The store has no conditions, so these two keep their state in the workload's process. */
const COUNTING_CAS = `model: "cas-register(init=0)", kinds: ["cas"], value: 0,
  *generate({ random }) {
    for (;;) yield { f: "cas", value: random() < 0.5 ? [0, 1] : [1, 0] };
  },
  perform({ value: [from, to] }) {
    return this.value === from ? (this.value = to, 1) : 0;
  }`;
const withLock = (isFree) => `model: "mutex", kinds: ["acquire", "release"], perClient: true,
  openClient: () => ({}),
  *generate() {
    for (let turn = 0;; turn++) {
      const { type } = yield { f: "acquire", turn };
      if (type === "ok") yield { f: "release" };
    }
  },
  perform(op, { client }) {
    const { holder } = this;
    if (op.f === "release") return void (this.holder = undefined);
    if (${isFree}) return void (this.holder = client);
    throw Object.assign(new Error("held"), { outcome: "none", keepClient: true });
  }`;

/** For each cell, the store's variant, the members that differ, the reason unless it holds, and further flags. */
export const WORKLOADS = {
  "correct": ["correct", ""],
  "stale-read": ["stale-read", "", /^(Stale read|Lost write)/],
  "rejects-with-false": [
    "stale-read",
    withStep("(s, op) => step(s, op) === undefined ? false : step(s, op)"),
    /rejects a get with false/,
  ],
  "rejects-with-null": ["stale-read", withStep("(s, op) => step(s, op) ?? null"), /get with null/],
  "rejects-with-a-pair": [
    "stale-read",
    withStep("(s, op) => [step(s, op) !== undefined, step(s, op) ?? s]"),
    /undefined for an impossible response/,
  ],
  "async-model": ["stale-read", withStep("async (s, op) => step(s, op)"), /must not be async/],
  "mutating-model": [
    "correct",
    `model: { ...model, init: () => [null], step(box, op) {
      if (step(box[0], op) !== undefined) return box.fill(step(box[0], op));
    } }`,
    /changed its state/,
  ],
  "background-request": ["correct", IN_BACKGROUND],
  "background-request-stale-read": ["stale-read", IN_BACKGROUND, /^(Stale read|Lost write)/],
  "timeout": ["correct", WITH_TIMEOUT],
  "timeout-stale-read": ["stale-read", WITH_TIMEOUT, /^(Stale read|Lost write)/],
  "forgotten-await": [
    "correct",
    `perform: (op, node) => op.f === "put" ? void get(op, node).then(() => setTimeout(put, 50, op, node)) : get(op, node)`,
    /GET \/key\/w\d was in flight: await/,
  ],
  "forgotten-await-of-read": [
    "stale-read",
    `model: undefined, check: () => [],
    perform: (op, node) => op.f === "put" ? correct.perform(op, node) : get(op, node).list ?? []`,
    /in every get, .* was in flight: await/,
  ],
  "forgotten-return": [
    "correct",
    "perform: async (op, node) => void await correct.perform(op, node)",
    /no read has returned a value/,
  ],
  "number-as-text": ["correct", AS_TEXT, /get returned "\d+" in place of \d+/],
  "number-as-text-stale-read": ["stale-read", AS_TEXT, /^(Stale read|Lost write|Value never)/],
  "number-as-text-with-a-default": ["correct", WITH_DEFAULT, /get returned "\d+" in place of \d+/],
  "text-after-a-while": ["text-later", "", /^(Value never|Stale read|Inconsistent)/],
  "cached-reads": ["correct", CACHED, undefined, LOST_REPLIES],
  "avoids-the-proxy": ["correct", AVOIDS_PROXY, /went through the clients' proxy/, LOST_REPLIES],
  "retry-behind-a-read": ["correct", RETRIES_AFTER_READ, /^Double charge/, LOST_REPLIES],
  "cas-returns-a-count": ["correct", COUNTING_CAS, /cas returned 0 in place of false/],
  "lock": ["correct", withLock("holder === undefined")],
  "lock-with-two-holders": [
    "correct",
    withLock("holder === undefined || op.turn % 5 === 0"),
    /acquire/,
  ],
  "leaves-a-process": ["correct", `setup: () => (${START_PROCESS}, [])`],
  "exits-and-leaves-a-process": [
    "correct",
    `setup: () => (${START_PROCESS}, Deno.exit(3))`,
    /its process exited with 3/,
  ],
  "unnamed-anomaly": ["correct", `check: () => ["it is wrong"]`, /^Consistency violation: it is/],
  "late-request": [
    "correct",
    // The first writes are so late that reads miss them on a busy machine too.
    `perform: (op, node) =>
      op.f === "put" && op.value < 30 ? void setTimeout(put, 700, op, node) : correct.perform(op, node)`,
    /began after its operation had returned/,
  ],
};

/** Writes the module of a cell into `dir`, and returns its path. */
export function writeWorkload(name, dir) {
  const path = `${dir}/mine.js`;
  Deno.writeTextFileSync(path, `${CORRECT}\nexport default { ...correct, ${WORKLOADS[name][1]} };`);
  return path;
}
