// Dependency inference for list-append histories (Kingsbury and Alvaro, "Elle: Inferring Isolation
// Anomalies from Experimental Observations", 2020).
//
// Lists only grow, so a read reveals the order of all earlier appends. The longest list that was
// read defines a key's version order, and appends that are missing from it come after it.

import { HistoryError, type Json } from "../history/types.ts";
import type { Analysis, Reason } from "./analysis.ts";
import type { Step } from "./cycle_search.ts";
import type { Findings } from "./findings.ts";
import { type GraphBuilder, RW, WR, WW } from "./graph.ts";
import { type ColumnarHistory, FAIL, OK, READ, UNSEEN, WRITE } from "./columnar_history.ts";
import type { ToldTransaction } from "./types.ts";
import { describeValue as show } from "./format.ts";
import { WriteIndex } from "./write_index.ts";

const NONE = -1;

export class ListAnalysis implements Analysis {
  readonly #record: ColumnarHistory;
  readonly #findings: Findings;
  readonly #writers: WriteIndex;
  /**
   * Append that created each version, or {@linkcode NONE} for an empty list or an unwritten
   * element.
   */
  readonly #append: Int32Array;
  /**
   * Per version, the number of elements from failed transactions, and the number that were never
   * appended.
   */
  readonly #aborted: Int32Array;
  readonly #garbage: Int32Array;
  /** Longest version of each key that was read. */
  readonly #longest: Int32Array;
  /** Flag per version: 1 if it is a prefix of its key's longest list. */
  readonly #isOnLongest: Uint8Array;
  /**
   * One-based position of each append in the longest list, or 0 if it is missing from that list.
   */
  readonly #place: Int32Array;
  /** Next possibly committed append in the longest list after each append, or {@linkcode NONE}. */
  readonly #successor: Int32Array;
  /** First and last possibly committed append in each key's longest list. */
  readonly #earliest: Int32Array;
  readonly #latest: Int32Array;
  /** Possibly committed appends of each key that are missing from its longest list. */
  readonly #unseen = new Map<number, number[]>();

  constructor(record: ColumnarHistory, findings: Findings) {
    this.#record = record;
    this.#findings = findings;
    this.#writers = new WriteIndex(record);
    for (const [pair] of this.#writers.repeated) this.#writers.throwRepeated(pair);
    const { versions, keyCount } = record;
    this.#append = new Int32Array(versions.length).fill(NONE);
    this.#aborted = new Int32Array(versions.length);
    this.#garbage = new Int32Array(versions.length);
    this.#longest = versions.root.items.slice(0, keyCount);
    this.#isOnLongest = new Uint8Array(versions.length);
    this.#place = new Int32Array(this.#writers.length);
    this.#successor = new Int32Array(this.#writers.length).fill(NONE);
    this.#earliest = new Int32Array(keyCount).fill(NONE);
    this.#latest = new Int32Array(keyCount).fill(NONE);
    this.#followVersions();
    this.#orderAppends();
    this.#checkOrders();
    this.#checkUpdates();
    this.#checkTransactions();
  }

  /**
   * Finds each version's append, counts its aborted and unwritten elements, and finds the longest
   * lists.
   */
  #followVersions(): void {
    const { versions } = this.#record;
    for (let node = 0; node < versions.length; node++) {
      const parent = versions.parent.items[node]!;
      if (parent < 0) continue;
      const append = this.#writers.find(versions.key.items[node]!, versions.value.items[node]!);
      this.#append[node] = append;
      const isAborted = append !== NONE && !this.#writers.mayHaveCommitted(append);
      this.#aborted[node] = this.#aborted[parent]! + (isAborted ? 1 : 0);
      this.#garbage[node] = this.#garbage[parent]! + (append === NONE ? 1 : 0);
      const key = versions.key.items[node]!;
      if (
        versions.read.items[node] === 1 &&
        versions.depthOf(node) > versions.depthOf(this.#longest[key]!)
      ) this.#longest[key] = node;
    }
  }

  /** Derives each key's append order from its longest list. */
  #orderAppends(): void {
    const { versions } = this.#record;
    for (let key = 0; key < this.#longest.length; key++) {
      // Walk backwards so that a duplicated element ends up with its first position.
      for (let node = this.#longest[key]!; node >= 0; node = versions.parent.items[node]!) {
        this.#isOnLongest[node] = 1;
        const append = this.#append[node]!;
        if (append !== NONE) this.#place[append] = versions.depthOf(node);
      }
      let next = NONE;
      for (let node = this.#longest[key]!; node >= 0; node = versions.parent.items[node]!) {
        const append = this.#append[node]!;
        if (append === NONE || this.#place[append] !== versions.depthOf(node)) continue;
        this.#successor[append] = next;
        if (!this.#writers.mayHaveCommitted(append)) continue;
        if (next === NONE) this.#latest[key] = append;
        next = append;
      }
      this.#earliest[key] = next;
    }
    for (let append = 0; append < this.#writers.length; append++) {
      if (this.#place[append] !== 0 || !this.#writers.mayHaveCommitted(append)) continue;
      const key = this.#writers.keyOf(append);
      const unseen = this.#unseen.get(key);
      if (unseen === undefined) this.#unseen.set(key, [append]);
      else unseen.push(append);
    }
  }

  /**
   * Reports `incompatible-order`: two reads of a key, neither of which is a prefix of the other.
   */
  #checkOrders(): void {
    const { versions } = this.#record;
    const reported = new Set<number>();
    for (let node = 0; node < versions.length; node++) {
      if (versions.read.items[node] !== 1 || this.#isOnLongest[node] === 1) continue;
      const key = versions.key.items[node]!;
      if (reported.has(key)) continue;
      reported.add(key);
      this.#findings.add("incompatible-order", () => {
        const other = this.#shortestWith(key, versions.depthOf(node));
        const [one, two] = [this.#record.list(node), this.#record.list(other)];
        const name = this.#key(key);
        return {
          key: name,
          values: [one, two],
          transactions: [this.#readerOf(node), this.#readerOf(other)],
          text:
            `Key ${show(name)} was read as ${show(one)} and as ${show(two)}, but neither list ` +
            "is a prefix of the other.",
        };
      });
    }
    this.#checkOwnOrders(reported);
  }

  /**
   * Reports `incompatible-order` for a list that contains an append but not, before it, the same
   * transaction's previous append. Skips the keys in `reported`.
   */
  #checkOwnOrders(reported: Set<number>): void {
    const { length, outcome, firstStep, stepKind, stepKey, stepValue, keyCount } = this.#record;
    const lastStep = new Int32Array(keyCount).fill(NONE);
    for (let t = 0; t < length; t++) {
      if (outcome.items[t] === FAIL) continue;
      for (let s = firstStep.items[t]!; s < firstStep.items[t + 1]!; s++) {
        if (stepKind.items[s] !== WRITE) continue;
        const key = stepKey.items[s]!;
        const before = lastStep[key]!;
        lastStep[key] = s;
        if (before < firstStep.items[t]! || reported.has(key)) continue;
        const first = this.#writers.find(key, stepValue.items[before]!);
        const second = this.#writers.find(key, stepValue.items[s]!);
        const [firstAt, secondAt] = [this.#place[first]!, this.#place[second]!];
        if (secondAt === 0 || firstAt !== 0 && firstAt < secondAt) continue;
        reported.add(key);
        this.#findings.add("incompatible-order", () => {
          const [name, list] = [this.#key(key), this.#record.list(this.#longest[key]!)];
          return {
            key: name,
            values: [list],
            transactions: [this.#readerOf(this.#longest[key]!), this.#record.tell(t)],
            text: `T1 read ${show(name)} as ${show(list)}, but T2 appended ` +
              `${show(this.#value(first))} before ${show(this.#value(second))}.`,
          };
        });
      }
    }
  }

  /**
   * Returns the shortest prefix of the longest list that was read and has at least `length`
   * elements.
   */
  #shortestWith(key: number, length: number): number {
    const { versions } = this.#record;
    let shortest = this.#longest[key]!;
    for (
      let node = shortest;
      versions.depthOf(node) >= length;
      node = versions.parent.items[node]!
    ) {
      if (versions.read.items[node] === 1) shortest = node;
    }
    return shortest;
  }

  /** Reports `dirty-update`: a committed append that follows an append of a failed transaction. */
  #checkUpdates(): void {
    const { outcome, versions } = this.#record;
    for (let key = 0; key < this.#longest.length; key++) {
      if (this.#aborted[this.#longest[key]!] === 0) continue;
      const appends: number[] = [];
      for (let node = this.#longest[key]!; node >= 0; node = versions.parent.items[node]!) {
        const append = this.#append[node]!;
        if (append !== NONE && this.#place[append] === versions.depthOf(node)) appends.push(append);
      }
      let from = NONE;
      for (let i = appends.length - 1; i >= 0; i--) {
        const writer = this.#writers.transaction.items[appends[i]!]!;
        if (outcome.items[writer] === FAIL) {
          if (from === NONE) from = i;
        } else if (outcome.items[writer] === OK && from !== NONE) {
          const built = appends.slice(i, from + 1).reverse();
          from = NONE;
          this.#findings.add("dirty-update", () => {
            const name = this.#key(key);
            const values = built.map((append) => this.#value(append));
            const [one, two] = [built[0]!, built.at(-1)!].map((append) =>
              this.#writers.transaction.items[append]!
            );
            return {
              key: name,
              values,
              transactions: [this.#record.tell(one!), this.#record.tell(two!)],
              text:
                `T1 failed, but its append of ${show(values[0]!)} to ${show(name)} remained, and ` +
                `T2 appended ${show(values.at(-1)!)} after it.`,
            };
          });
        }
      }
    }
  }

  /** Reports the anomalies that are visible in each transaction's reads, and lost updates. */
  #checkTransactions(): void {
    const { length, outcome, firstStep, stepKind, stepKey, stepValue } = this.#record;
    const repeats = this.#versionsWithRepeats();
    /** Per version, 1 + the first transaction that read it and then appended to the key, or 0. */
    const updater = new Int32Array(this.#record.versions.length);
    const colliding = new Map<number, number[]>();
    const [readKey, wroteKey] = [this.#record.keyCount, this.#record.keyCount].map((count) =>
      new Int32Array(count)
    ) as [Int32Array, Int32Array];
    const firstRead = new Int32Array(this.#record.keyCount);
    for (let t = 0; t < length; t++) {
      const isOk = outcome.items[t] === OK;
      const from = firstStep.items[t]!;
      const to = firstStep.items[t + 1]!;
      let isInternalReported = false;
      let isFutureReported = false;
      for (let s = from; s < to; s++) {
        const key = stepKey.items[s]!;
        const value = stepValue.items[s]!;
        if (stepKind.items[s] === WRITE) {
          if (!isOk || readKey[key] !== t + 1) continue;
          if (!isFutureReported) isFutureReported = this.#checkFuture(t, from, s);
          if (wroteKey[key] === t + 1) continue;
          wroteKey[key] = t + 1;
          const version = firstRead[key]!;
          const first = updater[version]!;
          if (first === 0) updater[version] = t + 1;
          else if (first !== t + 1) {
            const others = colliding.get(version);
            if (others === undefined) colliding.set(version, [first - 1, t]);
            else others.push(t);
          }
          continue;
        }
        if (value === UNSEEN) continue;
        if (repeats.size > 0 && repeats.has(value)) this.#reportDuplicates(t, s);
        if (!isOk) continue;
        if (!isInternalReported) isInternalReported = this.#checkInternal(t, from, s);
        if (readKey[key] !== t + 1) {
          readKey[key] = t + 1;
          firstRead[key] = value;
        }
        if (this.#aborted[value] !== 0) this.#reportAborted(t, s);
        if (this.#garbage[value] !== 0) this.#reportGarbage(t, s);
        const append = this.#append[value]!;
        if (append === NONE || this.#writers.isFinal.items[append] === 1) continue;
        const writer = this.#writers.transaction.items[append]!;
        if (writer !== t) this.#reportIntermediate(t, s, writer);
      }
    }
    for (const [version, transactions] of colliding) this.#reportLostUpdate(version, transactions);
  }

  /** Returns the versions that contain a duplicate element. */
  #versionsWithRepeats(): ReadonlySet<number> {
    const { versions } = this.#record;
    const found = new Set<number>();
    const seen = new Uint8Array(this.#writers.length);
    const suspects = new Set<number>();
    for (let node = 0; node < versions.length; node++) {
      const append = this.#append[node]!;
      if (append !== NONE && seen[append] === 1) suspects.add(node);
      else if (append !== NONE) seen[append] = 1;
      // A value that was never appended has no ID, so its list must be scanned.
      else if (versions.depthOf(node) > 0) suspects.add(node);
      const parent = versions.parent.items[node]!;
      if (found.size > 0 && found.has(parent)) found.add(node);
      else if (suspects.has(node)) {
        const value = versions.value.items[node]!;
        let before = parent;
        while (before >= 0 && versions.depthOf(before) > 0) {
          if (versions.value.items[before] === value) {
            found.add(node);
            break;
          }
          before = versions.parent.items[before]!;
        }
      }
    }
    return found;
  }

  /**
   * Reports `internal` and returns true if a read contradicts the transaction's own earlier steps.
   */
  #checkInternal(t: number, from: number, s: number): boolean {
    const { stepKind, stepKey, stepValue, versions } = this.#record;
    const key = stepKey.items[s]!;
    let node = stepValue.items[s]!;
    for (let before = s - 1; before >= from; before--) {
      if (stepKey.items[before] !== key) continue;
      const value = stepValue.items[before]!;
      if (stepKind.items[before] === READ) {
        if (value === UNSEEN || value === node) return false;
      } else if (versions.depthOf(node) > 0 && versions.value.items[node] === value) {
        node = versions.parent.items[node]!;
        continue;
      }
      this.#findings.add("internal", () => {
        const name = this.#key(key);
        const read = this.#record.list(stepValue.items[s]!);
        return {
          key: name,
          values: [read],
          transactions: [this.#record.tell(t)],
          text:
            `T1 read ${show(name)} as ${show(read)}, which contradicts its own earlier reads and ` +
            "appends.",
        };
      });
      return true;
    }
    return false;
  }

  /**
   * Reports `future-read` and returns true if an earlier read in the transaction saw the append in
   * step `s`.
   */
  #checkFuture(t: number, from: number, s: number): boolean {
    const { stepKind, stepKey, stepValue, versions } = this.#record;
    const key = stepKey.items[s]!;
    const value = stepValue.items[s]!;
    const place = this.#place[this.#writers.find(key, value)]!;
    for (let before = from; before < s; before++) {
      if (stepKey.items[before] !== key || stepKind.items[before] !== READ) continue;
      let node = stepValue.items[before]!;
      if (node === UNSEEN) continue;
      if (this.#isOnLongest[node] === 1) {
        if (place === 0 || place > versions.depthOf(node)) continue;
      } else {
        while (versions.depthOf(node) > 0 && versions.value.items[node] !== value) {
          node = versions.parent.items[node]!;
        }
        if (versions.depthOf(node) === 0) continue;
      }
      this.#findings.add("future-read", () => {
        const name = this.#key(key);
        const read = this.#record.list(stepValue.items[before]!);
        const element = this.#record.names.valueOf(value);
        return {
          key: name,
          values: [read, element],
          transactions: [this.#record.tell(t)],
          text: `T1 read ${show(name)} as ${show(read)} before it appended ${show(element)}.`,
        };
      });
      return true;
    }
    return false;
  }

  #reportAborted(t: number, s: number): void {
    const version = this.#record.stepValue.items[s]!;
    this.#findings.add("G1a", () => {
      const append = this.#lastWhere(
        version,
        (made) => made !== NONE && !this.#writers.mayHaveCommitted(made),
      );
      const name = this.#key(this.#record.stepKey.items[s]!);
      const element = this.#value(this.#append[append]!);
      const writer = this.#writers.transaction.items[this.#append[append]!]!;
      return {
        key: name,
        values: [this.#record.list(version), element],
        transactions: [this.#record.tell(t), this.#record.tell(writer)],
        text: `T1 read ${show(element)} in ${
          show(name)
        }, which was appended by the failed transaction T2.`,
      };
    }, this.#aborted[version]!);
  }

  #reportGarbage(t: number, s: number): void {
    const version = this.#record.stepValue.items[s]!;
    this.#findings.add("garbage-read", () => {
      const node = this.#lastWhere(version, (made) => made === NONE);
      const name = this.#key(this.#record.stepKey.items[s]!);
      const element = this.#record.names.valueOf(this.#record.versions.value.items[node]!);
      return {
        key: name,
        values: [this.#record.list(version), element],
        transactions: [this.#record.tell(t)],
        text: `T1 read ${show(element)} in ${show(name)}, which no transaction appended.`,
      };
    }, this.#garbage[version]!);
  }

  #reportIntermediate(t: number, s: number, writer: number): void {
    this.#findings.add("G1b", () => {
      const version = this.#record.stepValue.items[s]!;
      const name = this.#key(this.#record.stepKey.items[s]!);
      const element = this.#value(this.#append[version]!);
      return {
        key: name,
        values: [this.#record.list(version), element],
        transactions: [this.#record.tell(t), this.#record.tell(writer)],
        text: `T1 read ${show(name)} up to ${show(element)}, but T2 then appended more to it: ` +
          "T1 saw an intermediate state of T2.",
      };
    });
  }

  #reportDuplicates(t: number, s: number): void {
    this.#findings.add("duplicate-elements", () => {
      const list = this.#record.list(this.#record.stepValue.items[s]!);
      const name = this.#key(this.#record.stepKey.items[s]!);
      const texts = list.map((element) => JSON.stringify(element));
      const twice = list.find((_, i) => texts.indexOf(texts[i]!) !== i)!;
      return {
        key: name,
        values: [list, twice],
        transactions: [this.#record.tell(t)],
        text:
          `T1 read ${show(name)} as ${show(list)}: ${show(twice)} appears more than once, but ` +
          "was appended only once.",
      };
    });
  }

  #reportLostUpdate(version: number, transactions: readonly number[]): void {
    this.#findings.add("lost-update", () => {
      const name = this.#key(this.#record.versions.key.items[version]!);
      const list = this.#record.list(version);
      return {
        key: name,
        values: [list],
        // Two suffice as proof.
        transactions: transactions.slice(0, 2).map((t) => this.#record.tell(t)),
        text: `T1 and T2 both read ${show(name)} as ${show(list)} ` +
          "and appended to it, so each missed the other's update.",
      };
    });
  }

  addDependencies(graph: GraphBuilder): void {
    const { length, outcome, firstStep, stepKind, stepKey, stepValue } = this.#record;
    const writer = this.#writers.transaction.items;
    for (let append = 0; append < this.#writers.length; append++) {
      const next = this.#successor[append]!;
      if (next === NONE || !this.#writers.mayHaveCommitted(append)) continue;
      if (writer[append] !== writer[next]) graph.add(writer[append]!, writer[next]!, WW);
    }
    /** Readers of the latest version, for each key that has unobserved appends. */
    const latestReaders = new Map<number, number[]>();
    for (let t = 0; t < length; t++) {
      if (outcome.items[t] === FAIL) continue;
      for (let s = firstStep.items[t]!; s < firstStep.items[t + 1]!; s++) {
        const version = stepValue.items[s]!;
        if (stepKind.items[s] === WRITE || version === UNSEEN) continue;
        const append = this.#append[version]!;
        if (append !== NONE && this.#writers.mayHaveCommitted(append) && writer[append] !== t) {
          graph.add(writer[append]!, t, WR);
        }
        const key = stepKey.items[s]!;
        const next = this.#overwriterOf(version);
        if (next !== NONE) {
          if (writer[next] !== t) graph.add(t, writer[next]!, RW);
        } else if (this.#isLatest(version) && this.#unseen.has(key)) {
          const readers = latestReaders.get(key);
          if (readers === undefined) latestReaders.set(key, [t]);
          else if (readers.at(-1) !== t) readers.push(t);
        }
      }
    }
    for (const [key, unseen] of this.#unseen) {
      const writers = [...new Set(unseen.map((append) => writer[append]!))];
      const latest = this.#latest[key]!;
      if (latest !== NONE) graph.addAll([writer[latest]!], writers, WW);
      const readers = latestReaders.get(key);
      if (readers !== undefined) graph.addAll(readers, writers, RW);
    }
  }

  /** Returns the append that follows `version` in the longest list, or {@linkcode NONE}. */
  #overwriterOf(version: number): number {
    if (this.#record.versions.depthOf(version) === 0) {
      return this.#earliest[this.#record.versions.key.items[version]!]!;
    }
    const append = this.#append[version]!;
    return append === NONE ? NONE : this.#successor[append]!;
  }

  /** Returns whether no possibly committed append follows `version` in the longest list. */
  #isLatest(version: number): boolean {
    if (this.#overwriterOf(version) !== NONE) return false;
    const append = this.#append[version]!;
    return this.#record.versions.depthOf(version) === 0 ||
      append !== NONE && this.#place[append] !== 0;
  }

  explain({ from, to, type }: Step): Reason {
    const { firstStep, stepKind, stepKey, stepValue } = this.#record;
    const writer = this.#writers.transaction.items;
    if (type === WR) {
      for (let s = firstStep.items[to]!; s < firstStep.items[to + 1]!; s++) {
        if (stepKind.items[s] !== READ || stepValue.items[s] === UNSEEN) continue;
        const append = this.#append[stepValue.items[s]!]!;
        if (append === NONE || writer[append] !== from) continue;
        return { type: "wr", key: this.#key(stepKey.items[s]!), value: this.#value(append) };
      }
    }
    for (let s = firstStep.items[from]!; s < firstStep.items[from + 1]!; s++) {
      const key = stepKey.items[s]!;
      const value = stepValue.items[s]!;
      if ((stepKind.items[s] === WRITE) !== (type === WW) || value === UNSEEN) continue;
      const append = type === WW ? this.#writers.find(key, value) : this.#append[value]!;
      const next = type === WW ? this.#successor[append]! : this.#overwriterOf(value);
      const isLatest = type === WW ? this.#latest[key] === append : this.#isLatest(value);
      const overwriter = next !== NONE && writer[next] === to
        ? next
        : isLatest
        ? (this.#unseen.get(key) ?? []).find((unseen) => writer[unseen] === to)
        : undefined;
      if (overwriter === undefined) continue;
      return {
        type: type === WW ? "ww" : "rw",
        key: this.#key(key),
        value: append === NONE ? null : this.#value(append),
        next: this.#value(overwriter),
      };
    }
    throw new Error(`Cannot explain an edge of type ${type} from transaction ${from} to ${to}`);
  }

  #key(key: number): Json {
    return this.#record.keyOf(key);
  }

  #value(append: number): Json {
    return this.#record.names.valueOf(this.#writers.valueOf(append));
  }

  /** Returns the longest prefix of `version` whose last append satisfies `holds`. */
  #lastWhere(version: number, holds: (append: number) => boolean): number {
    let node = version;
    while (!holds(this.#append[node]!)) node = this.#record.versions.parent.items[node]!;
    return node;
  }

  #readerOf(version: number): ToldTransaction {
    const { firstStep, stepKind, stepValue, length } = this.#record;
    let t = 0;
    for (let s = 0; s < firstStep.items[length]!; s++) {
      if (stepKind.items[s] !== READ || stepValue.items[s] !== version) continue;
      while (firstStep.items[t + 1]! <= s) t++;
      return this.#record.tell(t);
    }
    throw new HistoryError("Cannot report a version that no transaction read");
  }
}
