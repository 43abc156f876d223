// Runs several workloads in one cluster, so that they share every fault. Their keys are disjoint,
// and each one's calls are checked separately.
//
// Races need concurrent calls on the same keys, which an even mix would make rare. Half of the calls
// therefore go to one workload at a time, in short turns.

import { type Awaitable, joinAwaitable, mapAwaitable } from "../base/awaitable.ts";
import { pick } from "../base/random.ts";
import type {
  Call,
  KeyCalls,
  Outcome,
  RecordedRun,
  WorkloadDefinition,
  WorkloadPart,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const TURN_MS = 150;
/** Shares of the other half. These workloads reveal a fault only if they write just before it. */
const WEIGHTS: Readonly<Record<string, number>> = {
  durability: 6,
  register: 4,
  ttl: 3,
  lock: 3,
  mutex: 3,
  counter: 2,
};

/** Returns the evidence of one workload of a combined run. */
export function selectPart(evidence: RecordedRun, { name }: WorkloadPart): RecordedRun {
  return { ...evidence, calls: evidence.calls.filter(({ workload }) => workload === name) };
}

class CombinedRun implements WorkloadRun {
  readonly parts: readonly WorkloadPart[];
  readonly newKey?: (isLarge: boolean) => KeyCalls;
  readonly #weighted: readonly WorkloadPart[];
  /** The workloads that get turns. */
  #favoured: readonly WorkloadPart[];
  readonly #settings: WorkloadSettings;
  /** The workload of each call, and the object by which that workload knows the call. */
  readonly #origins = new WeakMap<Call, readonly [WorkloadPart, Call]>();

  constructor(definitions: readonly WorkloadDefinition[], settings: WorkloadSettings) {
    this.#settings = settings;
    this.parts = definitions.map(({ name, kinds, start }) => ({
      name,
      kinds,
      run: start(settings),
    }));
    this.#favoured = this.parts;
    this.#weighted = this.parts.flatMap((part) => Array(WEIGHTS[part.name] ?? 1).fill(part));
    const writers = this.parts.filter(({ run }) => run.newKey !== undefined);
    // Only `durability` has large values.
    const writer = writers.find(({ name }) => name === "durability") ?? writers[0];
    if (writer === undefined) return;
    this.newKey = (isLarge) => {
      const { write, read } = writer.run.newKey!(isLarge);
      return { write: this.#tagLater(writer, write), read: () => this.#tagLater(writer, read()) };
    };
  }

  #tag(part: WorkloadPart, call: Call): Call {
    const tagged = { ...call, workload: part.name };
    this.#origins.set(tagged, [part, call]);
    return tagged;
  }

  #tagLater(part: WorkloadPart, call: Awaitable<Call>): Awaitable<Call> {
    return mapAwaitable(call, (ready) => this.#tag(part, ready));
  }

  /** Returns the calls that `list` returns for each part. */
  #collect(
    list: (part: WorkloadPart) => Awaitable<readonly Call[]> | undefined,
  ): Awaitable<Call[]> {
    return joinAwaitable(
      this.parts.map((part) =>
        mapAwaitable(list(part) ?? [], (calls) => calls.map((call) => this.#tag(part, call)))
      ),
    );
  }

  get before(): Awaitable<Call[]> {
    return this.#collect(({ run }) => run.before);
  }

  favour(names: readonly string[]): void {
    this.#favoured = names.length > 0
      ? this.parts.filter(({ name }) => names.includes(name))
      : this.parts;
  }

  next(client: number): Awaitable<Call> {
    const { random, now } = this.#settings;
    const part = random() < 0.5
      ? this.#favoured[Math.floor(now() / TURN_MS) % this.#favoured.length]!
      : pick(random, this.#weighted);
    return this.#tagLater(part, part.run.next(client));
  }

  read(client?: number): Awaitable<Call> | undefined {
    const part = this.parts.find(({ run }) => run.read !== undefined);
    const call = part?.run.read?.(client);
    return call && this.#tagLater(part!, call);
  }

  saw(call: Call, outcome: Outcome): void {
    const [part, own] = this.#origins.get(call) ?? [];
    part?.run.saw?.(own!, outcome);
  }

  readBack(call: Call): Call | undefined {
    const [part, own] = this.#origins.get(call)!;
    const read = part.run.readBack?.(own);
    return read && this.#tag(part, read);
  }

  after(evidence: RecordedRun): Awaitable<Call[]> {
    return this.#collect((part) => part.run.after(selectPart(evidence, part)));
  }

  setAside(): void {
    for (const { run } of this.parts) run.setAside?.();
  }

  finalWrites(evidence: RecordedRun): Awaitable<Call[]> {
    return this.#collect((part) => part.run.finalWrites?.(selectPart(evidence, part)));
  }

  settled(evidence: RecordedRun): boolean {
    return this.parts.every((part) => part.run.settled?.(selectPart(evidence, part)) !== false);
  }

  async beside(stopped: () => boolean): Promise<void> {
    await Promise.all(this.parts.map(({ run }) => run.beside?.(stopped)));
  }

  async finish(): Promise<void> {
    await Promise.all(this.parts.map(({ run }) => run.finish?.()));
  }

  async close(): Promise<void> {
    await Promise.all(this.parts.map(({ run }) => run.close?.()));
  }

  async end(): Promise<void> {
    await Promise.all(this.parts.map(({ run }) => run.end?.()));
  }

  files(): Readonly<Record<string, string>> {
    return Object.assign({}, ...this.parts.map(({ run }) => run.files?.()));
  }
}

/** Returns the workload that consists of `definitions`. */
export function combineWorkloads(definitions: readonly WorkloadDefinition[]): WorkloadDefinition {
  const atEdge = definitions.filter(({ edgePrefixes }) => edgePrefixes !== undefined);
  return {
    name: definitions.map(({ name }) => name).join("+"),
    summary: "several workloads on disjoint keys",
    needs: [...new Set(definitions.flatMap(({ needs }) => needs))],
    kinds: [],
    opensClients: definitions.some(({ opensClients }) => opensClients),
    ...atEdge.length > 0 && { edgePrefixes: atEdge.flatMap(({ edgePrefixes }) => edgePrefixes!) },
    partitions: Math.max(...definitions.map(({ partitions = 1 }) => partitions)),
    load: async () => void await Promise.all(definitions.map((one) => one.load?.())),
    start: (settings) => new CombinedRun(definitions, settings),
  };
}
