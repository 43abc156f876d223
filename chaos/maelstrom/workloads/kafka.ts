// Maelstrom's `kafka` workload. Clients append messages to logs, poll the logs, and commit offsets
// from which other clients resume.

import type { Json } from "../../../checker/mod.ts";
import { draw } from "../../base/random.ts";
import { number } from "../../base/numbers.ts";
import { Rotation } from "../../workloads/key_rotation.ts";
import type { Session } from "../../workloads/session.ts";
import type {
  Call,
  Conclusion,
  Outcome,
  RecordedRun,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../../workloads/types.ts";
import { classifyResponse, inputValue, type Rpc, rpcCall } from "../calls.ts";
import { asObject, canonicalJson, type Fields } from "../json.ts";
import { checkLogs, type Polled } from "../kafka_checker.ts";
import { DEFAULTS } from "../options.ts";

const TIMEOUT_MS = 5000;
/** Maximum number of logs assigned to one client. */
const ASSIGNED_MAX = 4;
/** Maximum number of polls in the final read of one log. */
const ROUNDS_MAX = 10_000;

type Offsets = Readonly<Record<string, number>>;

function offsetsIn(value: Json | undefined): Offsets | undefined {
  const fields = asObject(value);
  if (fields === undefined || !Object.values(fields).every(Number.isSafeInteger)) return undefined;
  return fields as Offsets;
}

function polledIn(value: Json | undefined): Polled | undefined {
  const fields = asObject(value);
  const isPair = (pair: Json) =>
    Array.isArray(pair) && pair.length === 2 && Number.isSafeInteger(pair[0]);
  const isRight = fields !== undefined &&
    Object.values(fields).every((pairs) => Array.isArray(pairs) && pairs.every(isPair));
  return isRight ? fields as unknown as Polled : undefined;
}

function pollOf(offsets: Offsets): Rpc {
  return {
    value: offsets,
    body: { type: "poll", offsets },
    reads: true,
    expected: '"msgs": {KEY: [[OFFSET, MESSAGE], …]} with offsets below 2^53',
    read: ({ msgs }) => polledIn(msgs) as unknown as Json | undefined,
  };
}

async function send(session: Session, rpc: Rpc): Promise<Outcome> {
  const { node, response } = await session.message(rpc.body, TIMEOUT_MS);
  return classifyResponse(rpc, node, response);
}

/** Returns the last offset of each non-empty log in a poll response. */
function lastOffsets(polled: Polled): Offsets {
  return Object.fromEntries(
    Object.entries(polled).filter(([, pairs]) => pairs.length > 0)
      .map(([key, pairs]) => [key, pairs.at(-1)![0]]),
  );
}

class KafkaRun implements WorkloadRun {
  readonly #settings: WorkloadSettings;
  /** Logs that currently receive writes. */
  readonly #logs: Rotation;
  /** Next offsets to poll, by client. */
  readonly #positions = new Map<number, Offsets>();
  readonly #known = new Set<string>();
  #final = new Set<string>();
  #messages = 0;

  constructor(settings: WorkloadSettings) {
    this.#settings = settings;
    const { keyWritesMax } = settings.maelstrom ?? DEFAULTS;
    this.#logs = new Rotation(settings.keys, keyWritesMax, settings.random);
  }

  next(client: number): Call {
    const { random } = this.#settings;
    const positions = this.#positions.get(client);
    const dice = random();
    if (positions === undefined || dice < 0.08) return this.#assign(client);
    if (dice < 0.5) return this.#poll(client, positions);
    const log = this.#logs.next();
    log.uses++;
    const key = String(log.number);
    const value = ++this.#messages;
    return rpcCall({
      key,
      value,
      body: { type: "send", key, msg: value },
      expected: '"offset": an integer below 2^53',
      read: ({ offset }) => Number.isSafeInteger(offset) ? offset : undefined,
    });
  }

  /** Assigns a new set of logs to the client, starting at their committed offsets. */
  #assign(client: number): Call {
    const { random } = this.#settings;
    const newest = this.#logs.begun;
    const count = 1 + draw(random, ASSIGNED_MAX);
    const keys = [
      ...new Set(Array.from({ length: count }, () => {
        const back = draw(random, 2 * this.#settings.keys);
        return String(Math.max(0, newest - 1 - back));
      })),
    ];
    const rpc: Rpc = {
      value: keys,
      body: { type: "list_committed_offsets", keys },
      reads: true,
      expected: '"offsets": {KEY: OFFSET, …} with offsets below 2^53',
      read: ({ offsets }) => offsetsIn(offsets) as Json | undefined,
    };
    return {
      kind: "assign",
      input: { f: "assign", value: keys },
      perform: async (session) => {
        const outcome = await send(session, rpc);
        if (outcome.type === "ok") {
          const committed = outcome.output as Offsets;
          this.#positions.set(
            client,
            Object.fromEntries(keys.map((key) => [key, committed[key] ?? 0])),
          );
        }
        return outcome;
      },
    };
  }

  #poll(client: number, positions: Offsets): Call {
    const rpc = pollOf(positions);
    return {
      kind: "poll",
      input: { f: "poll", value: positions },
      perform: async (session) => {
        const outcome = await send(session, rpc);
        if (outcome.type !== "ok") return outcome;
        const last = lastOffsets(outcome.output as unknown as Polled);
        if (Object.keys(last).length === 0) return outcome;
        const next = Object.entries(last).map(([key, offset]) => [key, offset + 1]);
        this.#positions.set(client, { ...positions, ...Object.fromEntries(next) });
        // A failed commit is harmless: the next consumer only starts at an earlier offset.
        await send(session, { body: { type: "commit_offsets", offsets: last } });
        return outcome;
      },
    };
  }

  saw(call: Call, outcome: Outcome): void {
    if (outcome.type !== "ok") return;
    if (call.kind === "send") this.#known.add(canonicalJson(inputValue(call)));
    if (call.kind !== "read-all") return;
    for (const pairs of Object.values(outcome.output as unknown as Polled)) {
      for (const [, message] of pairs) this.#final.add(canonicalJson(message));
    }
  }

  after(): readonly Call[] {
    this.#final = new Set();
    return Array.from({ length: this.#logs.begun }, (_, key) => this.#readAll(String(key)));
  }

  /** Polls a log from offset 0 until a poll returns nothing new. */
  #readAll(key: string): Call {
    return {
      kind: "read-all",
      input: { f: "read-all", value: { [key]: 0 } },
      async perform(session) {
        const pairs: Polled[string][number][] = [];
        let from = 0;
        for (let round = 0; round < ROUNDS_MAX; round++) {
          const outcome = await send(session, pollOf({ [key]: from }));
          if (outcome.type !== "ok") return outcome;
          const more = (outcome.output as unknown as Polled)[key] ?? [];
          pairs.push(...more);
          const last = more.at(-1)?.[0] ?? -1;
          if (last < from) break;
          from = last + 1;
        }
        return { type: "ok", output: { [key]: pairs } as unknown as Fields };
      },
    };
  }

  settled(): boolean {
    return [...this.#known].every((text) => this.#final.has(text));
  }

  conclude({ calls, isComplete = false }: RecordedRun): Conclusion {
    const of = (kind: string) => calls.filter((call) => call.kind === kind);
    // If the final reads were repeated, use the last one of each log.
    const finals = new Map(of("read-all").map((call) => [canonicalJson(inputValue(call)), call]));
    const sends = of("send");
    const violations = checkLogs({
      sends,
      polls: of("poll"),
      finals: [...finals.values()],
      isComplete,
    });
    const holds =
      `${number(this.#known.size)} messages in ${number(this.#logs.begun)} logs, none lost, ` +
      "duplicated or out of order";
    return {
      violations,
      holds,
      ...(isComplete ? {} : { undecided: "there were no final reads" }),
      figures: [],
    };
  }
}

export const kafka: WorkloadDefinition = {
  name: "kafka",
  summary: "append-only logs: no lost, duplicated, skipped or reordered messages",
  needs: ["messages"],
  kinds: ["send", "poll", "assign"],
  start: (settings) => new KafkaRun(settings),
};
