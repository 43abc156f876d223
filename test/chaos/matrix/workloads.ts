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
/** The store has no conditions, so these two keep their state in the workload's process. */
const COUNTING_CAS = `model: "cas-register(init=0)", kinds: ["cas"], value: 0,
  *generate({ random }) {
    for (;;) yield { f: "cas", value: random() < 0.5 ? [0, 1] : [1, 0] };
  },
  perform({ value: [from, to] }) {
    return this.value === from ? (this.value = to, 1) : 0;
  }`;
const withLock = (isFree) =>
  `model: "mutex", kinds: ["acquire", "release"], perClient: true,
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

/** For each cell, the store's variant, the members that differ, and the reason unless it holds. */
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
  "cas-returns-a-count": ["correct", COUNTING_CAS, /cas returned 0 in place of false/],
  "lock": ["correct", withLock("holder === undefined")],
  "lock-with-two-holders": [
    "correct",
    withLock("holder === undefined || op.turn % 5 === 0"),
    /acquire/,
  ],
  "late-request": [
    "correct",
    `perform: (op, node) => op.f === "put" ? void setTimeout(put, 20, op, node) : get(op, node)`,
    /began after its operation had returned/,
  ],
};

/** Writes the module of a cell into `dir`, and returns its path. */
export function writeWorkload(name, dir) {
  const path = `${dir}/mine.js`;
  Deno.writeTextFileSync(path, `${CORRECT}\nexport default { ...correct, ${WORKLOADS[name][1]} };`);
  return path;
}
