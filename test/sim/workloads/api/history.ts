// Records the requests on one group of keys and checks them for linearizability. A request that was
// reported as not applied is left out, so a false report makes the history fail the check.

import { check } from "../../../../checker/mod.ts";
import { EXPIRY_HOLD_MS } from "../../../../src/base/limits.ts";
import { COMMAND_TABLE } from "../../../../src/redis/commands/table.ts";
import type { Deadline } from "../../../../src/store/types.ts";
import type { Reply, Words } from "./model/database.ts";
import {
  apiModel,
  type ApiOperation,
  describeReply,
  describeRequest,
  type Request,
} from "./model/specification.ts";

/**
 * Search budget of one history. Most need under 10,000 steps, and a burst of concurrent requests
 * may need millions. The memory limit stops a search whose steps are slow because they keep
 * producing new states.
 */
const BUDGET = { stepsMax: 10_000_000, memoryBytes: 128 * 1024 ** 2 };
/**
 * The model for a first, short search that places each read as soon as it is possible. An order
 * that this search finds is valid. It may miss one, because a read can change what the model knows
 * about revisions, so only the full search reports violations.
 */
const EAGER_MODEL = {
  ...apiModel,
  early: ({ input: { request } }: ApiOperation) =>
    (request.kind === "redis" || request.kind === "txn") && !mayWrite(request),
};
const EAGER_OPTIONS = { stepsMax: 50_000, allowEmpty: true, counterexample: false };
/** Number of requests that a report shows. */
const SHOWN_MAX = 40;

/** A reply, or the guarantee that the request had no effect (`none`), or no information. */
export type Outcome = { readonly reply: Reply } | "none" | "unknown";

/** A position in the total order of calls and returns, and its Unix time. */
interface Instant {
  readonly order: number;
  readonly timeMs: number;
}

export interface Entry {
  readonly process: string;
  /** Way in which the request was sent, for reports. */
  readonly style: string;
  readonly request: Request;
  call: Instant;
  return?: Instant;
  outcome: Outcome;
  /** Overlapping entries that take effect before this one, if they succeed. */
  readonly follows: Entry[];
}

/** Accuracy with which a run's partition time follows real time. */
export interface ClockBounds {
  /** Maximum lag of partition time, or `Infinity` if a clock is wrong. */
  readonly lagMs: number;
  /** Maximum lead of partition time, which a wrong or drifting clock causes. Default: 0. */
  readonly leadMs?: number;
  /** Maximum time for which a key stays readable after its deadline. */
  readonly lingerMs: number;
  /** Time before which faults may delay expiry without bound. */
  readonly stableFromMs: number;
  /** The deadlines that leaders have postponed. */
  readonly holds?: readonly Deadline[];
}

export interface Verdict {
  /** Description of a request that no sequential execution explains. */
  readonly violation?: string;
  /** Whether the checker reached its step limit. */
  readonly undecided: boolean;
}

export class History {
  readonly entries: Entry[] = [];
  readonly #keys: readonly string[];
  readonly #nowMs: () => number;
  #order = 0;

  /** @param nowMs returns Unix time */
  constructor(keys: readonly string[], nowMs: () => number) {
    this.#keys = keys;
    this.#nowMs = nowMs;
  }

  #instant(): Instant {
    return { order: ++this.#order, timeMs: this.#nowMs() };
  }

  begin(process: string, style: string, request: Request): Entry {
    const call = this.#instant();
    const entry: Entry = { process, style, request, call, outcome: "unknown", follows: [] };
    this.entries.push(entry);
    return entry;
  }

  end(entry: Entry, outcome: Outcome): void {
    entry.outcome = outcome;
    if (outcome !== "unknown") entry.return = this.#instant();
  }

  /** Returns the keys that `request` names. */
  listKeys(request: Request): string[] {
    const text = JSON.stringify(request);
    return this.#keys.filter((key) => text.includes(`"${key}"`));
  }

  /** Returns whether a request other than `own` may have written one of `keys` since `first` began. */
  mayHaveWritten(keys: readonly string[], first: Entry, own: Entry): boolean {
    return this.entries.some((entry) => {
      const { request, outcome } = entry;
      if (entry === own || outcome === "none" || !overlap(entry, { ...first, return: undefined })) {
        return false;
      }
      if (request.kind !== "clear" && !mayWrite(request)) return false;
      const hasRange = request.kind === "txn" && /"(start|prefix)"/.test(JSON.stringify(request));
      return hasRange || this.listKeys(request).some((key) => keys.includes(key));
    });
  }

  /** Requires the entries of each command to take effect after those of all earlier commands. */
  orderCommands(commands: readonly (readonly Entry[])[]): void {
    commands.forEach((entries, at) => {
      for (const entry of entries) entry.follows.push(...commands.slice(0, at).flat());
    });
  }

  /** Requires entries that were sent together to take effect in order where they share a key. */
  order(entries: readonly Entry[], mayOverlap = (_earlier: number, _later: number) => false): void {
    const keys = entries.map(({ request }) => this.listKeys(request));
    entries.forEach((entry, later) => {
      const precedes = (_: Entry, i: number) =>
        i < later && keys[i].some((key) => keys[later].includes(key)) && !mayOverlap(i, later);
      entry.follows.push(...entries.filter(precedes));
    });
  }

  check(clock: ClockBounds): Verdict {
    const entries = this.entries.filter(({ outcome }) => outcome !== "none");
    const operations = entries.map((entry) => this.#toOperation(entry, entries, clock));
    if (check(operations, EAGER_MODEL, EAGER_OPTIONS).verdict === "linearizable") {
      return { undecided: false };
    }
    const options = { ...BUDGET, allowEmpty: true, minimize: "none" } as const;
    const { verdict, counterexample } = check(operations, apiModel, options);
    if (counterexample === undefined) return { undecided: verdict === "unknown" };
    const blocked = entries[counterexample.blocked];
    const lines = this.entries.filter(({ call }) =>
      call.order < (blocked.return?.order ?? Infinity)
    )
      .slice(-SHOWN_MAX).map((entry) => `${entry === blocked ? ">>" : "  "} ${describe(entry)}`);
    const states = counterexample.states.slice(0, 3).join("\n  or ");
    const violation = `${describe(blocked)}\n  in ${states}\n${lines.join("\n")}`;
    return { undecided: false, violation };
  }

  #toOperation(entry: Entry, entries: readonly Entry[], clock: ClockBounds): ApiOperation {
    const { request, call, outcome } = entry;
    const id = entries.indexOf(entry) + 1;
    const after = entry.follows.filter(hasReply).map((earlier) => entries.indexOf(earlier) + 1);
    const isAwaited = entries.some(({ follows }) => follows.includes(entry));
    const now = clock.lagMs === Infinity ? { minMs: -Infinity, maxMs: Infinity } : {
      minMs: Math.floor(call.timeMs - clock.lagMs),
      maxMs: Math.ceil(entry.return?.timeMs ?? Infinity) + 1 + (clock.leadMs ?? 0),
    };
    const passedMs = call.timeMs - clock.lingerMs;
    const expiredUpToMs = passedMs > clock.stableFromMs ? passedMs : -Infinity;
    const holds = clock.holds?.filter(({ expiresAtMs }) =>
      expiresAtMs - EXPIRY_HOLD_MS <= now.maxMs && now.minMs <= expiresAtMs
    );
    return {
      process: id,
      call: call.order,
      return: entry.return?.order,
      input: { request, id, after, isAwaited, now, expiredUpToMs, holds },
      output: typeof outcome === "object" ? outcome.reply : undefined,
    };
  }
}

export function hasReply({ outcome }: Entry): boolean {
  return typeof outcome === "object";
}

function isWrite(words: Words): boolean {
  // A command that a limit rejected is recorded as `EXISTS` without keys.
  return words.length > 1 && COMMAND_TABLE.find(words).command.flags.includes("write");
}

function mayWrite(request: Request): boolean {
  if (request.kind === "redis") {
    return request.commands.some(isWrite);
  }
  if (request.kind !== "txn") return false;
  const { then = [], else: otherwise = [] } = request.document;
  return [...then, ...otherwise].some(({ op }) => op !== "get");
}

function overlap(a: Entry, b: Entry): boolean {
  return a.call.order < (b.return?.order ?? Infinity) &&
    b.call.order < (a.return?.order ?? Infinity);
}

function describe({ process, style, request, call, return: end, outcome }: Entry): string {
  const result = typeof outcome === "object" ? describeReply(outcome.reply) : outcome;
  return `${call.order}..${end?.order ?? ""} (${Math.floor(call.timeMs)}) ${process} ${style}: ` +
    `${describeRequest(request)} -> ${result}`;
}
