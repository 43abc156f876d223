// A scripted node for the tests of the KV Connect frontend.

export const GENERATION_KEY = "{deno/db}!";

/** Returns the result of a transaction whose comparisons failed, given what its gets found. */
export function unmet(...gets) {
  return { kind: "txn", succeeded: false, results: gets.map((got) => ({ kind: "get", ...got })) };
}

/** A node with the database `db`. Writes change nothing, and get `results` or else succeed. */
export class ScriptedNode {
  clusterId = "c";
  isReadReplica = false;
  records = new Map();
  results = [];
  /** Responses that replace those of the next reads. */
  readResponses = [];
  reads = [];
  writes = [];
  stopListeners = new Set();
  releaseCount = 0;
  hashCount = 0;

  constructor() {
    this.setGeneration("3 c");
  }

  /** The options of `Databases`, with a digest that repeats the first byte of its input. */
  get options() {
    const sha256 = (bytes) => (this.hashCount++, new Uint8Array(32).fill(bytes[0]));
    const random = { bytes: (length) => new Uint8Array(length) };
    return { service: this, random, digest: { sha256 }, requestTimeoutMs: 70 };
  }

  setGeneration(value) {
    this.records.set(GENERATION_KEY, { value, revision: 2 });
  }

  put(clientKey, value, contentType = "text/plain") {
    const key = `{deno/db}:${clientKey}`;
    this.records.set(key, { key, value, contentType, revision: 5 });
  }

  cluster() {
    return { clusterId: this.clusterId };
  }

  partitionOf() {
    return 7;
  }

  readMany(partition, query, options) {
    this.reads.push({ ...query, ...options });
    const records = query.keys.map((key) => this.records.get(key));
    const ranges = query.ranges.map(({ start, end }) =>
      [...this.records.values()].filter(({ key }) => key >= start && key < end)
    );
    const release = () => this.releaseCount++;
    return this.readResponses.shift() ??
      { ok: true, partition, appliedIndex: 8, records, ranges, release };
  }

  write(command, idempotency, options) {
    this.writes.push({ command, idempotency, options });
    const result = this.results.shift() ?? { kind: "txn", succeeded: true, revision: 9 };
    return result.ok === false ? result : { ok: true, applied: { result } };
  }

  events() {
    return { result: new Promise(() => {}), cancel() {} };
  }

  isCutOffFrom() {
    return false;
  }

  onStopping(listener) {
    this.stopListeners.add(listener);
    return () => this.stopListeners.delete(listener);
  }
}
