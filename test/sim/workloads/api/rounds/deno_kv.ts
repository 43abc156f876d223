// Checks a Deno KV database against an exact sequential model: the metadata exchange, checks,
// every mutation, paged ranges, expiry, watches, and the new generation that follows a restore.
// Requests alternate between two nodes, whose cached generations may differ.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { bytesFromLatin1, latin1FromBytes } from "../../../../../src/base/bytes.ts";
import { Encoding, MutationType } from "../../../../../src/kv_connect/messages.ts";
import { MessageWriter, readFields } from "../../../../../src/kv_connect/protobuf.ts";
import { limit } from "../../../reach/recorder.ts";
import { LONG_TTL_MS } from "../model/database.ts";
import { listFields } from "../http_user.ts";
import { runBurst } from "./bursts.ts";
import { expectEventually, NodeClient, type Round } from "./round.ts";

const WRITES = 7;
const WATCHED = ["a", "u64", "number"];
const CONCURRENT_SUMS = 6;
const SHORT_TTL_MS = 1000;

/** Encoding and bytes of a value, with one character per byte. */
type Value = readonly [encoding: number, data: string];
type Row = readonly [key: string, value: Value, revision: number];

interface Mutation {
  readonly type: keyof typeof MutationType;
  readonly key: string;
  readonly value: Value;
  readonly expiresAtMs?: number;
}

function pack(write: (view: DataView) => void): string {
  const bytes = new Uint8Array(8);
  write(new DataView(bytes.buffer));
  return latin1FromBytes(bytes);
}

const unpack = (data: string) => new DataView(bytesFromLatin1(data.slice(-8)).slice().buffer);
const toU64 = (n: bigint): Value => [Encoding.U64, pack((view) => view.setBigUint64(0, n, true))];
const toNumber = (n: number): Value => [
  Encoding.V8,
  `\xff\x0fN${pack((view) => view.setFloat64(0, n, true))}`,
];
/** Serializes a non-zero bigint of one 64-bit digit as V8 does. */
const toBigInt = (n: bigint): Value => [
  Encoding.V8,
  `\xff\x0fZ${n < 0n ? "\x11" : "\x10"}${toU64(n < 0n ? -n : n)[1]}`,
];

/** Returns the value after a numeric mutation. Each key keeps one type. */
function combine({ type, key, value }: Mutation, old: Value | undefined): Value {
  if (old === undefined) return value;
  const [a, b] = [old, value].map(([, data]) => unpack(data));
  if (key === "number") return toNumber(a.getFloat64(0, true) + b.getFloat64(0, true));
  const [x, y] = [a, b].map((view) => view.getBigUint64(0, true));
  if (key === "negative") return toBigInt(-x - y);
  return toU64(type === "Sum" ? BigInt.asUintN(64, x + y) : (x < y) === (type === "Min") ? x : y);
}

function parseEntry(entry: Uint8Array): { row: Row; generation: number } {
  const [key, data, versionstamp] = [1, 2, 4].map((field) => listFields(entry, field)[0]);
  const encoding = [...readFields(entry)].find(({ number }) => number === 3)!.varint!;
  const [generation, revision] = parseVersionstamp(versionstamp);
  return { row: [latin1FromBytes(key), [encoding, latin1FromBytes(data)], revision], generation };
}

function parseVersionstamp(bytes: Uint8Array): [generation: number, revision: number] {
  return [parseInt(bytes.toHex().slice(0, 4), 16), parseInt(bytes.toHex().slice(4), 16)];
}

function formatVersionstamp(generation: number, revision: number): string {
  return generation.toString(16).padStart(4, "0") + revision.toString(16).padStart(16, "0");
}

function encodeWrite(checks: readonly (readonly string[])[], mutations: readonly Mutation[]) {
  const message = new MessageWriter();
  for (const [key, hex] of checks) {
    message.bytes(1, new MessageWriter().latin1(1, key).bytes(2, Uint8Array.fromHex(hex)).take());
  }
  for (const { type, key, value: [encoding, data], expiresAtMs = 0 } of mutations) {
    const value = new MessageWriter().latin1(1, data).number(2, encoding).take();
    const mutation = new MessageWriter().latin1(1, key).bytes(2, value);
    message.bytes(2, mutation.number(3, MutationType[type]).number(4, expiresAtMs).take());
  }
  return message;
}

/** Returns the watched rows of each complete frame, as strings. */
function parseFrames(bytes: Uint8Array): string[] {
  const states: string[] = [];
  for (let at = 0, end; at + 4 <= bytes.length; at = end) {
    end = at + 4 + new DataView(bytes.buffer).getUint32(at, true);
    if (end > bytes.length || end === at + 4) continue;
    const entries = listFields(bytes.subarray(at + 4, end), 2).map((one) => listFields(one, 2)[0]);
    states.push(JSON.stringify(entries.map((entry) => entry && parseEntry(entry).row)));
  }
  return states;
}

class ModelledDatabase {
  readonly #rows = new Map<string, Row>();
  /** Successive states of the watched keys, as strings. */
  readonly states = [this.#showWatched()];
  #generation = 0;
  #revision = 0;
  #id = "";

  constructor(readonly round: Round, readonly nodes: readonly NodeClient[]) {}

  #showWatched(): string {
    return JSON.stringify(WATCHED.map((key) => this.#rows.get(key)));
  }

  async #call(action: string, message: MessageWriter, status = 200, id = this.#id) {
    const path = `/kv/${this.round.name}/${action}`;
    const headers = { "x-denokv-database-id": id };
    const request = { method: "POST", path, headers, body: message.take() };
    return (await this.round.env.random.pick(this.nodes).send(request, status)).bytes;
  }

  async exchangeMetadata(): Promise<void> {
    const path = `/kv/${this.round.name}`;
    for (const [i, node] of this.nodes.entries()) {
      const metadata = await node.post(path, { supportedVersions: [1, 2, 3].slice(0, 2 + i) });
      assertMatch(metadata.databaseId, /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
      assertEquals(
        [metadata.version, metadata.databaseId, metadata.endpoints],
        [2 + i, this.#id ||= metadata.databaseId, [{ url: path, consistency: "strong" }]],
      );
    }
  }

  #drawMutation(): Mutation {
    const { random } = this.round.env;
    const text = latin1FromBytes(random.bytes(random.pick([0, 3, 200])));
    const value: Value = random.pick([[Encoding.Bytes, text], [Encoding.V8, `\xff\x0f${text}`]]);
    const key = random.pick(["a", "a\0", "b\xff"]);
    const u64 = toU64(random.pick([0n, 5n, 2n ** 40n, 2n ** 64n - 3n]));
    return random.pick<Mutation>([
      { type: "Set", key, value },
      { type: "Set", key, value, expiresAtMs: Date.now() + LONG_TTL_MS },
      { type: "Delete", key: random.pick([key, "u64", "number"]), value },
      { type: "SetStamped", key: "log", value },
      { type: random.pick(["Set", "Sum", "Sum", "Min", "Max"] as const), key: "u64", value: u64 },
      { type: "Sum", key: "number", value: toNumber(random.int(9) - 3.5) },
      { type: "Sum", key: "negative", value: toBigInt(-1n - BigInt(random.int(300))) },
    ]);
  }

  /** Commits `mutations` with a check that holds, or that names another revision or generation. */
  async write(mutations = [1, 2, 3].map(() => this.#drawMutation())): Promise<void> {
    const { random } = this.round.env;
    const key = random.pick([...this.#rows.keys(), "a"]);
    const revision = this.#rows.get(key)?.[2];
    const current = revision === undefined ? "" : formatVersionstamp(this.#generation, revision);
    const checked = mutations.length === 1 || random.chance(0.75) ? current : random.pick([
      "",
      formatVersionstamp(this.#generation, 1),
      formatVersionstamp(this.#generation ^ 8, revision ?? 1),
    ]);
    const reply = await this.#call("atomic_write", encodeWrite([[key, checked]], mutations));
    const [versionstamp] = listFields(reply, 2);
    assertEquals(versionstamp !== undefined, checked === current, `check of ${key} at ${checked}`);
    if (versionstamp === undefined) return;
    const [generation, committed] = parseVersionstamp(versionstamp);
    assertEquals(generation, this.#generation);
    assert(committed > this.#revision, `revision ${committed} follows ${this.#revision}`);
    this.#revision = committed;
    for (const mutation of mutations) {
      const { type } = mutation;
      const key = mutation.key + (type === "SetStamped" ? `\x02${versionstamp.toHex()}\0` : "");
      const old = this.#rows.get(key)?.[1];
      if (type === "Delete") this.#rows.delete(key);
      else {
        this.#rows.set(key, [
          key,
          /^Set/.test(type) ? mutation.value : combine(mutation, old),
          committed,
        ]);
      }
    }
    this.states.push(this.#showWatched());
  }

  /** Sends a write that must be rejected as a whole. */
  async writeInvalid(): Promise<void> {
    const set: Mutation = { type: "Set", key: "a", value: [Encoding.Bytes, "bad"] };
    const after = (changes: Partial<Mutation>) => encodeWrite([], [set, { ...set, ...changes }]);
    const [message, status = 400, id] = this.round.env.random.pick<
      [MessageWriter, number?, string?]
    >([
      [after({ type: "Sum", value: toU64(1n) })],
      [after({ type: "Sum", value: toNumber(1) })],
      [after({ type: "Max" })],
      [after({ key: "" })],
      [after({ key: "k".repeat(2049) })],
      [after({ value: [Encoding.U64, "short"] })],
      [after({ value: [9, ""] })],
      [after({}).number(2, 1)],
      // Queues are not supported.
      [after({}).latin1(3, "message")],
      [after({}), 401, "another cluster"],
    ]);
    await this.#call("atomic_write", message, status, id);
  }

  /** Lists all rows in pages as Deno's client does, and reads one key along with each page. */
  async read(): Promise<void> {
    const { random } = this.round.env;
    const [limit, reverse] = [random.pick([2, 3, 9]), random.int(2)];
    const range = (start: string, end: string, limit: number, reverse: number) =>
      new MessageWriter().latin1(1, start).latin1(2, end).number(3, limit).number(4, reverse)
        .take();
    const listed: Row[] = [];
    for (let [start, end] = ["", "\xff"];;) {
      const key = random.pick(WATCHED);
      const message = new MessageWriter().bytes(1, range("z", "a", 1, 0))
        .bytes(1, range(start, end, limit, reverse)).bytes(1, range(key, `${key}\0`, 1, 0));
      const [inverted, page, single] = listFields(await this.#call("snapshot_read", message), 1)
        .map((output) =>
          listFields(output, 1).map(parseEntry).map(({ row, generation }) => {
            assertEquals(generation, this.#generation);
            return row;
          })
        );
      assertEquals([inverted, single[0], page.length <= limit], [[], this.#rows.get(key), true]);
      listed.push(...page);
      if (page.length < limit || listed.length > this.#rows.size) break;
      [start, end] = reverse ? [start, page.at(-1)![0]] : [`${page.at(-1)![0]}\0`, end];
    }
    const sorted = [...this.#rows.keys()].sort().map((key) => this.#rows.get(key));
    assertEquals(listed, reverse ? sorted.reverse() : sorted);
  }

  /** Writes the generation record that restoring another cluster's backup would write. */
  async restore(): Promise<void> {
    await this.round.kv.set(`{deno/${this.round.name}}!`, `${this.#generation + 7} another`);
    this.#generation += 8;
  }

  /** Adds to one number concurrently. A write that runs out of attempts must add nothing. */
  async checkConcurrentSums(): Promise<void> {
    const key = "total";
    const sum = (amount: number): Mutation => ({ type: "Sum", key, value: toNumber(amount) });
    await this.write([sum(0)]);
    const outcomes = await runBurst(CONCURRENT_SUMS, async (i) => {
      try {
        const reply = await this.#call("atomic_write", encodeWrite([], [sum(2 ** i)]));
        return { amount: 2 ** i, revision: parseVersionstamp(listFields(reply, 2)[0])[1] };
      } catch (error) {
        const isExhausted = /Not applied: too many conflicts/.test(`${error}`);
        if (!isExhausted || limit("KV_CONNECT_ATTEMPTS_MAX") >= CONCURRENT_SUMS) throw error;
        return { amount: 0, revision: this.#revision };
      }
    });
    this.#revision = Math.max(...outcomes.map(({ revision }) => revision));
    const total = outcomes.reduce((total, { amount }) => total + amount, 0);
    this.#rows.set(key, [key, toNumber(total), this.#revision]);
  }

  async checkExpiry(): Promise<void> {
    const expiresAtMs = Date.now() + SHORT_TTL_MS;
    await this.write([{ type: "Set", key: "brief", value: toU64(1n), expiresAtMs }]);
    const { ttlMs } = await this.round.kv.get(`{deno/${this.round.name}}:brief`) as {
      ttlMs?: number;
    };
    assert(ttlMs !== undefined || Date.now() >= expiresAtMs, "a key expired early or has no TTL");
    await this.round.env.sleep(2 * SHORT_TTL_MS);
    this.#rows.delete("brief");
  }
}

export async function checkDenoKv(round: Round): Promise<void> {
  const { env, name, isLast } = round;
  const nodes = [await NodeClient.find(round), await NodeClient.find(round)];
  const database = new ModelledDatabase(round, nodes);
  await database.exchangeMetadata();
  const body = WATCHED.reduce(
    (message, key) => message.bytes(1, new MessageWriter().latin1(1, key).take()),
    new MessageWriter(),
  ).take();
  using watch = await nodes[0].open({ method: "POST", path: `/kv/${name}/watch`, body });
  for (let i = 0; i < WRITES; i++) {
    if (env.random.chance(0.1)) await database.restore();
    if (env.random.chance(0.3)) await database.read();
    await (env.random.chance(0.2) ? database.writeInvalid() : database.write());
  }
  if (isLast) await database.checkConcurrentSums();
  if (isLast && !env.hasClockFaults && !env.mayExpireLate) await database.checkExpiry();
  await database.read();
  const { states } = database;
  await expectEventually(round, "a watch showed the last state", () => {
    const frames = parseFrames(watch.received());
    // A watch may skip states, but it never invents one or goes back.
    frames.reduce((from, frame) => {
      assert(states.includes(frame, from), `a watch showed ${frame} after ${states[from]}`);
      return states.indexOf(frame, from);
    }, 0);
    return frames.at(-1) === states.at(-1);
  });
}
