// The `predicate` workload: a quota that only a range read can enforce. A purchase lists the tickets
// of a group, and adds its own only if the quota has room. Concurrent purchases write different
// keys, so a store that allows phantoms (write skew on a predicate) exceeds the quota.

import type { AnyModel } from "../../checker/mod.ts";
import type { Random } from "../types.ts";
import { Rotation } from "./key_rotation.ts";
import { overwrite } from "./kv_calls.ts";
import { SdkClients } from "./sdk_calls.ts";
import { keyIn } from "./txn_calls.ts";
import type {
  Call,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const QUOTA = 2;
/** Calls after which a group is replaced, to keep its history short. */
const CALLS_MAX = 60;
const KINDS = ["buy", "refund", "read"] as const;

/** A call. Its output is the ascending list of the tickets that it found. */
interface Input {
  readonly f: typeof KINDS[number];
  readonly group: string;
  /** Ticket that a purchase adds. */
  readonly value?: number;
}

/** Returns the tickets after a call. A refund removes the lowest ticket. */
function apply(tickets: readonly number[], { f, value }: Input): readonly number[] {
  if (f === "refund") return tickets.slice(1);
  const sells = f === "buy" && tickets.length < QUOTA;
  return sells ? [...tickets, value!].sort((a, b) => a - b) : tickets;
}

const MODEL: AnyModel = {
  name: "predicate",
  init: () => [],
  step: (tickets, { input, output }) =>
    output === undefined || String(output) === String(tickets) ? apply(tickets, input) : undefined,
  hash: (tickets) => String(tickets),
  partition: ({ input }) => input.group,
  describe: ({ input, output }) => `${input.f}(${input.value ?? ""}) found [${output ?? "?"}]`,
  describeState: (tickets) => `[${tickets}]`,
};

class PredicateRun implements WorkloadRun {
  readonly model = MODEL;
  readonly #sdk = new SdkClients();
  readonly #groups: Rotation;
  readonly #random: Random;
  readonly #persists: boolean;
  readonly #ticketKeys = new Set<string>();
  #lastTicket = 0;

  constructor({ keys, random, hasIdempotency }: WorkloadSettings) {
    this.#groups = new Rotation(keys, CALLS_MAX, random);
    this.#random = random;
    this.#persists = hasIdempotency;
  }

  next(): Call {
    const slot = this.#groups.next();
    slot.uses++;
    const [group, choice] = [`shop${slot.number}`, this.#random()];
    if (choice < 0.2) return this.#call({ f: "read", group });
    return this.#call(
      choice < 0.55 ? { f: "refund", group } : { f: "buy", group, value: ++this.#lastTicket },
    );
  }

  #call(input: Input): Call {
    const prefix = keyIn(input.group, "/");
    if (input.f === "buy") this.#ticketKeys.add(prefix + input.value);
    const persists = input.f !== "read" && this.#persists && this.#random() < 0.5;
    return this.#sdk.call(input.f, input, persists, async (tx) => {
      const found = (await tx.list<number>(prefix)).map(({ value }) => value).sort((a, b) => a - b);
      const kept = apply(found, input);
      for (const ticket of found) if (!kept.includes(ticket)) tx.delete(prefix + ticket);
      for (const ticket of kept) if (!found.includes(ticket)) tx.set(prefix + ticket, ticket);
      return found;
    });
  }

  readBack({ input }: Call): Call {
    return this.#call({ f: "read", group: (input as unknown as Input).group });
  }

  after(): readonly Call[] {
    const length = this.#groups.begun;
    return Array.from({ length }, (_, i) => this.#call({ f: "read", group: `shop${i}` }));
  }

  finalWrites(): readonly Call[] {
    return [...this.#ticketKeys].map(overwrite);
  }

  close(): Promise<void> {
    return this.#sdk.close();
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    return calls.flatMap(({ input, outcome, call }) => {
      if (outcome?.type !== "ok" || (outcome.output as number[]).length <= QUOTA) return [];
      const { group } = input as unknown as Input;
      const message = `${group} has the tickets ${outcome.output}, but its quota is ${QUOTA}`;
      return [{ anomaly: "phantom", message, calls: [call] }];
    });
  }
}

export const predicateWorkload: WorkloadDefinition = {
  name: "predicate",
  summary:
    "interactive transactions that list a range and write into it; a quota is never exceeded",
  needs: ["frontends"],
  kinds: KINDS,
  partitions: 3,
  start: (settings) => new PredicateRun(settings),
};
