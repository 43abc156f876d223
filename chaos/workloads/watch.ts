// The `watch` workload: clients write while watchers repeatedly disconnect and resume on random
// nodes. The watch checker compares each stream with the writes: events must be in order, with none
// duplicated, missing or invented (invariant: replicated-watch-history).

import {
  checkWatch,
  kv,
  type KvInput,
  type KvOutput,
  type WatchedWrite,
  type WatchFlawKind,
} from "../../checker/mod.ts";
import { pick, seededRandom } from "../base/random.ts";
import type { Random } from "../types.ts";
import { kvCall, overwrite } from "./kv_calls.ts";
import type {
  Call,
  Outcome,
  RecordedCall,
  RecordedRun,
  Violation,
  Waivers,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";
import { Watcher } from "./watcher.ts";

const PREFIX = "watch-";
const WATCHERS = 4;
const CATCH_UP_TIMEOUT_MS = 20_000;

const ANOMALIES: Readonly<Record<WatchFlawKind, string>> = {
  "out-of-order": "reordered event",
  "repeated": "duplicated event",
  "gap": "lost event",
  "invented": "value never written",
  "different": "value never written",
  "not-watched": "event for an unwatched key",
};

class WatchRun implements WorkloadRun {
  readonly model = kv();
  readonly hasPrefixChecks = true;
  readonly #keys: readonly string[];
  readonly #random: Random;
  readonly #watchers: readonly Watcher[];
  readonly #lines: string[] = [];
  /** Highest revision that any client has observed, by partition. */
  readonly #revisions = new Map<string, number>();
  #lastValue = 0;

  constructor({ keys, random, nodes, now }: WorkloadSettings) {
    this.#keys = Array.from({ length: 2 * keys }, (_, i) => `${PREFIX}${i}`);
    this.#random = random;
    this.#watchers = Array.from({ length: WATCHERS }, (_, watcher) =>
      new Watcher({
        prefix: PREFIX,
        nodes,
        random: seededRandom(Math.floor(random() * 2 ** 32)),
        tell: (fields) => this.#lines.push(JSON.stringify({ watcher, timeMs: now(), ...fields })),
      }));
  }

  next(): Call {
    const key = pick(this.#random, this.#keys);
    const dice = this.#random();
    if (dice < 0.15) return kvCall({ f: "get", key });
    return dice < 0.75
      ? kvCall({ f: "put", key, value: ++this.#lastValue })
      : kvCall({ f: "delete", key });
  }

  saw(_call: Call, outcome: Outcome): void {
    if (outcome.type !== "ok" || outcome.partition === undefined) return;
    const { revision = 0 } = outcome.output as KvOutput;
    const last = this.#revisions.get(outcome.partition) ?? 0;
    this.#revisions.set(outcome.partition, Math.max(last, revision));
  }

  after(): readonly Call[] {
    return this.#keys.map((key) => kvCall({ f: "get", key }, { attemptsMax: 50 }));
  }

  finalWrites(): readonly Call[] {
    return this.#keys.map(overwrite);
  }

  async beside(stopped: () => boolean): Promise<void> {
    await Promise.all(this.#watchers.map((watcher) => watcher.watch(stopped)));
  }

  async finish(): Promise<void> {
    await Promise.all(
      this.#watchers.map((watcher) => watcher.catchUp(this.#revisions, CATCH_UP_TIMEOUT_MS)),
    );
  }

  files(): Readonly<Record<string, string>> {
    return { "watch.ndjson": this.#lines.map((line) => `${line}\n`).join("") };
  }

  waived(): Waivers {
    const count = this.#watchers.filter(({ gone }) => gone).length;
    return { "later events of a watcher whose history was gone": count };
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    const partitions = new Set(this.#watchers.flatMap(({ sessions }) => [...sessions.keys()]));
    if (partitions.size === 0) throw new Error("no watcher received any event");
    const violations: Violation[] = [];
    for (const partition of partitions) {
      const writes = writesOf(calls, partition);
      this.#watchers.forEach((watcher, i) => {
        const sessions = watcher.sessions.get(partition) ?? [];
        const found = checkWatch(sessions, writes);
        const delivered = new Set<number>();
        const repeated = new Set<number>();
        for (const { revision } of sessions.flatMap(({ events }) => events)) {
          (delivered.has(revision) ? repeated : delivered).add(revision);
        }
        for (const { kind, message, session, event, revision } of found) {
          // A late event leaves a gap, and an event that is sent again is out of order.
          if (kind === "gap" && delivered.has(revision!)) continue;
          const isRepeated = kind === "out-of-order" &&
            repeated.has(sessions[session]!.events[event]!.revision);
          violations.push({
            anomaly: ANOMALIES[isRepeated ? "repeated" : kind],
            message: `watcher ${i + 1}, partition ${partition}, ${kind}: ${message}`,
            calls: [],
          });
        }
      });
    }
    return violations;
  }
}

/**
 * Returns the writes that may belong to `partition`, including those whose partition is unknown.
 */
function writesOf(calls: readonly RecordedCall[], partition: string): WatchedWrite[] {
  const partitions = new Map<string, string>();
  for (const { input, outcome } of calls) {
    if (outcome?.type !== "ok" || outcome.partition === undefined) continue;
    partitions.set(String((input as unknown as KvInput).key), outcome.partition);
  }
  return calls.flatMap(({ input, outcome }) => {
    const { f, key, value } = input as unknown as KvInput;
    if ((f !== "put" && f !== "delete") || outcome?.type === "fail") return [];
    const name = String(key);
    if ((partitions.get(name) ?? partition) !== partition) return [];
    const write: WatchedWrite = {
      kind: f,
      key: name,
      ...(value === undefined ? {} : { value }),
    };
    if (outcome?.type !== "ok") return [write];
    const { status, revision } = outcome.output as KvOutput;
    if (status === 404 || revision === undefined) return [];
    return [{ ...write, revision }];
  });
}

export const watchWorkload: WorkloadDefinition = {
  name: "watch",
  summary: "writes observed by watchers that disconnect and resume on any node",
  needs: ["kv", "watch"],
  kinds: ["put", "delete"],
  partitions: 3,
  start: (settings) => new WatchRun(settings),
};
