// Dependency inference for read-write register histories, following Elle. Values are unique, so a
// read identifies its writer. The order of versions can only be inferred from the assumptions in
// `version_orders.ts`.

import type { Json } from "../history/types.ts";
import type { Analysis, Reason } from "./analysis.ts";
import { Column, PairTable } from "./columns.ts";
import type { Step } from "./cycle_search.ts";
import type { Findings } from "./findings.ts";
import { type GraphBuilder, RW, VIA, WR, WW } from "./graph.ts";
import { type ColumnarHistory, FAIL, NIL, OK, UNSEEN, WRITE } from "./columnar_history.ts";
import type { VersionOrder } from "./consistency.ts";
import { findVersionCycle, type Touch } from "./version_contradictions.ts";
import {
  eventsByKey,
  InferredVersionOrder,
  NEVER_CALLED,
  NEVER_ENDED,
  VersionPairs,
  type VersionSource,
} from "./version_orders.ts";
import { describeValue as show } from "./format.ts";
import { WriteIndex } from "./write_index.ts";

const NONE = -1;

export interface RegisterOptions {
  readonly versionOrders: readonly VersionOrder[];
  readonly startsEmpty: boolean;
}

export class RegisterAnalysis implements Analysis {
  readonly #record: ColumnarHistory;
  readonly #findings: Findings;
  readonly #writers: WriteIndex;
  /**
   * One entry per transaction and key, with the version that it first read (`#found`) and last
   * wrote (`#left`), or `NONE`. The entries of transaction `t` start at `#first[t]`.
   */
  readonly #first = new Column();
  readonly #key = new Column();
  readonly #found = new Column();
  readonly #left = new Column();
  /** Version IDs of the (key, value) pairs that transactions read or wrote. */
  readonly #versions = new PairTable();
  readonly #order: InferredVersionOrder;

  constructor(record: ColumnarHistory, findings: Findings, options: RegisterOptions) {
    this.#record = record;
    this.#findings = findings;
    this.#writers = new WriteIndex(record);
    if (this.#writers.repeated.size > 0) {
      findings.remarks.push({
        type: "repeated-value",
        text:
          `${this.#writers.repeated.size} values were written to the same key more than once, ` +
          "so no dependencies are inferred from them.",
      });
    }
    this.#listTouches();
    this.#checkTransactions();
    this.#order = new InferredVersionOrder(
      this.#versionKeys(),
      this.#sources(options.versionOrders),
    );
    this.#reportVersionCycles(options.versionOrders);
    this.#checkUnwritten(options.startsEmpty);
  }

  #versionKeys(): Int32Array {
    return this.#versions.first.items.subarray(0, this.#versions.size);
  }

  #listTouches(): void {
    const { length, outcome, firstStep, stepKind, stepKey, stepValue, keyCount } = this.#record;
    const touchOf = new Int32Array(keyCount);
    this.#first.push(0);
    for (let t = 0; t < length; t++) {
      const base = this.#key.length;
      for (let s = firstStep.items[t]!; s < firstStep.items[t + 1]!; s++) {
        if (outcome.items[t] === FAIL) break;
        const key = stepKey.items[s]!;
        const value = stepValue.items[s]!;
        if (value === UNSEEN) continue;
        let touch = touchOf[key]! - 1;
        if (touch < base) {
          touch = this.#key.length;
          touchOf[key] = touch + 1;
          this.#key.push(key);
          this.#found.push(NONE);
          this.#left.push(NONE);
        } else if (stepKind.items[s] !== WRITE) continue;
        const version = this.#versions.add(key, value);
        (stepKind.items[s] === WRITE ? this.#left : this.#found).items[touch] = version;
      }
      this.#first.push(this.#key.length);
    }
  }

  /** Returns the transaction that installed this version, or {@linkcode NONE} if it is unknown. */
  #writerOf(version: number): number {
    const value = this.#versions.second.items[version]!;
    if (value === NIL) return NONE;
    const pair = this.#writers.find(this.#versions.first.items[version]!, value);
    if (pair === NONE || !this.#writers.mayHaveCommitted(pair)) return NONE;
    if (this.#writers.isFinal.items[pair] === 0 || this.#writers.repeated.has(pair)) return NONE;
    return this.#writers.transaction.items[pair]!;
  }

  #checkTransactions(): void {
    const { length, outcome, firstStep, stepKind, stepKey, stepValue } = this.#record;
    const state = new Map<number, number>();
    for (let t = 0; t < length; t++) {
      if (outcome.items[t] !== OK) continue;
      state.clear();
      let isReported = false;
      for (let s = firstStep.items[t]!; s < firstStep.items[t + 1]!; s++) {
        const key = stepKey.items[s]!;
        const value = stepValue.items[s]!;
        if (value === UNSEEN) continue;
        if (stepKind.items[s] !== WRITE) {
          const expected = state.get(key);
          if (expected !== undefined && expected !== value && !isReported) {
            isReported = true;
            this.#reportInternal(t, key, expected, value);
          }
          if (value !== NIL) this.#checkRead(t, key, value, expected === undefined);
        }
        state.set(key, value);
      }
    }
    this.#checkUpdates();
  }

  #reportInternal(t: number, key: number, expected: number, value: number): void {
    this.#findings.add("internal", () => {
      const [k, e, v] = [this.#record.keyOf(key), ...this.#values(expected, value)];
      return {
        key: k!,
        values: [e!, v!],
        transactions: [this.#record.tell(t)],
        text: `T1 read ${show(k!)} as ${show(v!)}, although it had just read or written ${
          show(e!)
        }.`,
      };
    });
  }

  #checkRead(t: number, key: number, value: number, isExternal: boolean): void {
    const pair = this.#writers.find(key, value);
    if (pair === NONE) return;
    if (this.#writers.repeated.has(pair)) this.#writers.throwRepeated(pair);
    const writer = this.#writers.transaction.items[pair]!;
    const report = (text: (key: string, value: string) => string) => () => {
      const [k, v] = [this.#record.keyOf(key), this.#record.names.valueOf(value)];
      return {
        key: k,
        values: [v],
        transactions: (writer === t ? [t] : [t, writer]).map((each) => this.#record.tell(each)),
        text: text(show(k), show(v)),
      };
    };
    if (writer === t) {
      if (!isExternal) return;
      this.#findings.add(
        "future-read",
        report((k, v) => `T1 read ${k} as ${v} before it wrote that value.`),
      );
    } else if (!this.#writers.mayHaveCommitted(pair)) {
      this.#findings.add(
        "G1a",
        report((k, v) => `T1 read ${k} as ${v}, which was written by the failed transaction T2.`),
      );
    } else if (this.#writers.isFinal.items[pair] === 0) {
      this.#findings.add(
        "G1b",
        report((k, v) =>
          `T1 read ${k} as ${v}, which T2 itself overwrote: T1 saw an intermediate state of T2.`
        ),
      );
    }
  }

  /**
   * Reports `lost-update`: transactions that read the same version of a key and then each wrote the
   * key. The first two suffice as proof.
   */
  #checkUpdates(): void {
    const first = new Int32Array(this.#versions.size);
    const colliding = new Map<number, number[]>();
    for (let t = 0; t < this.#record.length; t++) {
      if (this.#record.outcome.items[t] !== OK) continue;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const found = this.#found.items[i]!;
        if (found === NONE || this.#left.items[i] === NONE) continue;
        if (first[found] === 0) first[found] = t + 1;
        else if (!colliding.has(found)) colliding.set(found, [first[found]! - 1, t]);
      }
    }
    for (const [version, transactions] of colliding) {
      this.#findings.add("lost-update", () => {
        const [k, v] = this.#decodeVersion(version);
        return {
          key: k,
          values: [v],
          transactions: transactions.map((t) => this.#record.tell(t)),
          text: `T1 and T2 both read ${show(k)} as ${show(v)} ` +
            "and overwrote it, so each missed the other's update.",
        };
      });
    }
  }

  #sources(orders: readonly VersionOrder[]): VersionSource[] {
    const sources: VersionSource[] = [{ name: "initial-state", pairs: this.#initialPairs() }];
    if (orders.includes("writes-follow-reads")) {
      sources.push({ name: "writes-follow-reads", pairs: this.#readThenWritten() });
    }
    if (orders.includes("sequential-keys")) {
      sources.push({ name: "sequential-keys", pairs: this.#seenInTurn() });
    }
    if (orders.includes("linearizable-keys")) {
      // For a linearizable key, a transaction's read and write form one atomic operation.
      sources.push({
        name: "linearizable-keys",
        pairs: this.#readThenWritten(),
        times: this.#times(),
      });
    }
    return sources;
  }

  /** Orders null before every other version of each key. */
  #initialPairs(): VersionPairs {
    const pairs = new VersionPairs();
    for (let version = 0; version < this.#versions.size; version++) {
      const empty = this.#versions.find(this.#versions.first.items[version]!, NIL);
      if (empty !== NONE) pairs.add(empty, version);
    }
    return pairs;
  }

  #readThenWritten(): VersionPairs {
    const pairs = new VersionPairs();
    for (let t = 0; t < this.#record.length; t++) {
      if (this.#record.outcome.items[t] !== OK) continue;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const [found, left] = [this.#found.items[i]!, this.#left.items[i]!];
        if (found !== NONE && left !== NONE) pairs.add(found, left);
      }
    }
    return pairs;
  }

  #seenInTurn(): VersionPairs {
    const pairs = new VersionPairs();
    const places = new PairTable();
    const last = new Column();
    for (let t = 0; t < this.#record.length; t++) {
      if (this.#record.outcome.items[t] !== OK) continue;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const place = places.add(this.#record.process.items[t]!, this.#key.items[i]!);
        const [found, left] = [this.#found.items[i]!, this.#left.items[i]!];
        if (place === last.length) last.push(NONE);
        else pairs.add(last.items[place]!, found === NONE ? left : found);
        last.items[place] = left === NONE ? found : left;
      }
    }
    return pairs;
  }

  #times(): { end: Int32Array; call: Int32Array } {
    const end = new Int32Array(this.#versions.size).fill(NEVER_ENDED);
    const call = new Int32Array(this.#versions.size).fill(NEVER_CALLED);
    for (let t = 0; t < this.#record.length; t++) {
      const endedAt = this.#record.end.items[t]!;
      const calledAt = this.#record.call.items[t]!;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const [found, left] = [this.#found.items[i]!, this.#left.items[i]!];
        const [before, after] = [found === NONE ? left : found, left === NONE ? found : left];
        call[before] = Math.max(call[before]!, calledAt);
        end[after] = Math.min(end[after]!, endedAt);
      }
    }
    return { end, call };
  }

  #reportVersionCycles(orders: readonly VersionOrder[]): void {
    for (const { key, versions, sources } of this.#order.cycles) {
      this.#findings.add("cyclic-versions", () => {
        const k = this.#record.keyOf(key);
        const value = (version: number) => this.#decodeVersion(version)[1];
        const circle = findVersionCycle(this.#touchesOf(new Set(versions)), orders);
        if (circle === undefined) {
          const values = versions.map(value);
          return {
            key: k,
            values,
            transactions: [],
            text: `The values ${values.map(show).join(", ")} of ${show(k)} form a cycle ` +
              `under the version orders ${sources.join(", ")}.`,
          };
        }
        const transactions = [...new Set(circle.flatMap(({ first, second }) => [first, second]))]
          .sort((a, b) => a - b);
        const name = (t: number) => `T${transactions.indexOf(t) + 1}`;
        const reasons = circle.map(({ before, after, first, second }) => {
          const order = `${show(value(before))} precedes ${show(value(after))}`;
          return first === second
            ? `${order}: ${name(first)} overwrote it`
            : `${order}: ${name(first)} completed with it before ${name(second)} was called`;
        });
        return {
          key: k,
          values: circle.map(({ before }) => value(before)),
          transactions: transactions.map((t) => this.#record.tell(t)),
          text: `The versions of ${show(k)} form a cycle. ${reasons.join("; ")}.`,
        };
      });
    }
  }

  /** Returns the accesses of committed transactions to these versions of one key. */
  #touchesOf(versions: ReadonlySet<number>): Touch[] {
    const { length, outcome, process, call, end } = this.#record;
    const touches: Touch[] = [];
    for (let t = 0; t < length; t++) {
      if (outcome.items[t] !== OK) continue;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const [found, left] = [this.#found.items[i]!, this.#left.items[i]!];
        const touch = {
          transaction: t,
          process: process.items[t]!,
          found: found === NONE ? left : found,
          left: left === NONE ? found : left,
          call: call.items[t]!,
          end: end.items[t]!,
        };
        if (versions.has(touch.found) || versions.has(touch.left)) touches.push(touch);
      }
    }
    return touches;
  }

  /**
   * Reports `garbage-read` for values that were never written. Unless `startsEmpty` is set, one
   * such value per key is accepted as its initial value, provided that no version precedes it.
   */
  #checkUnwritten(startsEmpty: boolean): void {
    const readers = new Map<number, { readonly version: number; readonly reader: number }[]>();
    const seen = new Uint8Array(this.#versions.size);
    for (let t = 0; t < this.#record.length; t++) {
      if (this.#record.outcome.items[t] !== OK) continue;
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const version = this.#found.items[i]!;
        if (version === NONE || seen[version] === 1) continue;
        seen[version] = 1;
        const key = this.#key.items[i]!;
        const value = this.#versions.second.items[version]!;
        if (value !== NIL && this.#writers.find(key, value) !== NONE) continue;
        const own = readers.get(key);
        if (own === undefined) readers.set(key, [{ version, reader: t }]);
        else own.push({ version, reader: t });
      }
    }
    const contradicting = new Set(this.#order.cycles.flatMap(({ versions }) => versions));
    const preceded = new Set<number>();
    this.#versionKeys().forEach((key, version) => {
      const own = readers.get(key);
      if (own?.length !== 1 || this.#versions.second.items[own[0]!.version] === NIL) return;
      if (this.#order.isBefore(key, version, own[0]!.version)) preceded.add(key);
    });
    let silent = 0;
    for (const [key, own] of readers) {
      const unwritten = own.filter(({ version }) => this.#versions.second.items[version] !== NIL);
      const isSure = startsEmpty || own.length > 1 || preceded.has(key);
      for (const { version, reader } of unwritten) {
        if (contradicting.has(version)) continue;
        if (!isSure) {
          silent++;
          continue;
        }
        this.#findings.add("garbage-read", () => {
          const [k, v] = this.#decodeVersion(version);
          return {
            key: k,
            values: [v],
            transactions: [this.#record.tell(reader)],
            text: `T1 read ${show(k)} as ${show(v)}, which no transaction wrote` +
              (startsEmpty
                ? "."
                : preceded.has(key)
                ? ". It cannot be the initial value, because the key had already been written."
                : ", and the values read cannot all be the key's initial value."),
          };
        });
      }
    }
    if (silent === 0) return;
    this.#findings.remarks.push({
      type: "unwritten-value",
      text:
        `${silent} keys were read with a value that no transaction wrote, which is assumed to be ` +
        "their initial value.",
    });
  }

  addDependencies(graph: GraphBuilder): void {
    const readers = this.#readersByVersion();
    const { later, times, untimed } = this.#order;
    const hubOf = times === undefined ? undefined : this.#addLines(graph, untimed);
    for (let version = 0; version < this.#versions.size; version++) {
      const writer = this.#writerOf(version);
      const own = readers.get(version) ?? [];
      if (writer !== NONE) graph.addAll([writer], own, WR);
      const successors: number[] = [];
      for (let edge = later.first[version]!; edge < later.first[version + 1]!; edge++) {
        const next = this.#writerOf(later.target[edge]!);
        if (next !== NONE) successors.push(next);
      }
      if (successors.length > 0) {
        if (writer !== NONE) graph.addAll([writer], successors, WW);
        graph.addAll(own, successors, RW);
      }
      const hub = hubOf?.[version] ?? NONE;
      if (hub === NONE) continue;
      if (writer !== NONE) graph.add(writer, hub, WW);
      for (const reader of own) graph.add(reader, hub, RW);
    }
  }

  #readersByVersion(): ReadonlyMap<number, readonly number[]> {
    const readers = new Map<number, number[]>();
    for (let t = 0; t < this.#record.length; t++) {
      for (let i = this.#first.items[t]!; i < this.#first.items[t + 1]!; i++) {
        const found = this.#found.items[i]!;
        if (found === NONE) continue;
        const own = readers.get(found);
        if (own === undefined) readers.set(found, [t]);
        else own.push(t);
      }
    }
    return readers;
  }

  /**
   * Returns, for each version, a hub that reaches the writers of all versions that are later in
   * real time, or {@linkcode NONE}. A version may be read again after it was written, so its own
   * writer must be excluded.
   */
  #addLines(graph: GraphBuilder, untimed: ReadonlySet<number>): Int32Array {
    const times = this.#order.times!;
    const hubOf = new Int32Array(this.#versions.size).fill(NONE);
    for (const events of eventsByKey(times, this.#versionKeys(), untimed)) {
      // Walk backwards. `line` is a hub that reaches the writers of all versions with a later call.
      let line = NONE;
      const called: number[] = [];
      /**
       * For each version whose call was seen, its index in `called` and the hub just after that
       * call.
       */
      const since = new Map<number, readonly [place: number, line: number]>();
      for (let i = events.length - 1; i >= 0; i--) {
        const event = events[i]!;
        if (event < 0) {
          since.set(~event, [called.length, line]);
          called.push(~event);
          const writer = this.#writerOf(~event);
          if (writer === NONE) continue;
          const next = graph.addHub();
          graph.add(next, writer, VIA);
          if (line !== NONE) graph.add(next, line, VIA);
          line = next;
          continue;
        }
        const own = since.get(event);
        if (own === undefined) {
          hubOf[event] = line;
          continue;
        }
        // The version was read again after it was written, so bypass its own writer. Only
        // concurrent versions lie in between, so this adds few edges.
        const hub = graph.addHub();
        for (let j = called.length - 1; j > own[0]; j--) {
          const writer = this.#writerOf(called[j]!);
          if (writer !== NONE) graph.add(hub, writer, VIA);
        }
        if (own[1] !== NONE) graph.add(hub, own[1], VIA);
        hubOf[event] = hub;
      }
    }
    return hubOf;
  }

  explain({ from, to, type }: Step, asSeen: boolean): Reason {
    const seen = type === WR || type === WW && asSeen ? this.#wr(from, to) : undefined;
    if (seen !== undefined) return seen;
    for (let i = this.#first.items[from]!; i < this.#first.items[from + 1]!; i++) {
      const before = (type === WW ? this.#left : this.#found).items[i]!;
      if (before === NONE) continue;
      for (let j = this.#first.items[to]!; j < this.#first.items[to + 1]!; j++) {
        const after = this.#left.items[j]!;
        const key = this.#key.items[i]!;
        if (this.#key.items[j] !== key || after === NONE) continue;
        if (!this.#order.isBefore(key, before, after)) continue;
        const [k, value] = this.#decodeVersion(before);
        return {
          type: type === WW ? "ww" : "rw",
          key: k,
          value,
          next: this.#decodeVersion(after)[1],
        };
      }
    }
    throw new Error(`Cannot explain an edge of type ${type} from transaction ${from} to ${to}`);
  }

  /** Returns a write-read dependency from `from` to `to`, if there is one. */
  #wr(from: number, to: number): Reason | undefined {
    for (let i = this.#first.items[to]!; i < this.#first.items[to + 1]!; i++) {
      const found = this.#found.items[i]!;
      if (found === NONE || this.#writerOf(found) !== from) continue;
      const [key, value] = this.#decodeVersion(found);
      return { type: "wr", key, value };
    }
    return undefined;
  }

  #decodeVersion(version: number): [key: Json, value: Json] {
    return [
      this.#record.keyOf(this.#versions.first.items[version]!),
      this.#record.names.valueOf(this.#versions.second.items[version]!),
    ];
  }

  #values(...numbers: number[]): Json[] {
    return numbers.map((number) => this.#record.names.valueOf(number));
  }
}
