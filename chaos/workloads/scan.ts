// The `scan` workload: paginated scans, concurrent with puts and deletes.
//
// Each page is one call. For checking, it is expanded into a read of every key in its range,
// present or absent, and each read is linearized separately. A key that exists throughout a scan
// must therefore appear exactly once (invariant: scan-consistency).

import { type Json, kv, type KvInput, type Operation } from "../../checker/mod.ts";
import { toOperations } from "./operations.ts";
import { pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { getRequest, kvCall, overwrite, requestCall } from "./kv_calls.ts";
import type {
  Call,
  Outcome,
  RecordedCall,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

const PREFIX = "scan-";
/** Page size. It is small, so that keys change between the pages of a scan. */
const PAGE = 4;

interface ScanInput {
  readonly f: "scan";
  readonly reverse: boolean;
  /** Last key of the previous pages, or null for the first page. */
  readonly behind: string | null;
  readonly cursor: string | null;
}

interface ScanOutput {
  readonly keys: readonly {
    readonly key: string;
    readonly value: Json;
    readonly revision: number;
  }[];
  readonly cursor: string | null;
  /** Applied index of each partition at which the page was read. */
  readonly positions: Readonly<Record<string, number>>;
}

function page(input: ScanInput): Call {
  const query = new URLSearchParams({ prefix: PREFIX, limit: String(PAGE) });
  if (input.reverse) query.set("reverse", "true");
  if (input.cursor !== null) query.set("cursor", input.cursor);
  const request = getRequest(`/keys?${query}`);
  return requestCall("page", input as unknown as Json, request, ({ body }) => {
    const { keys, cursor, applied } = body as unknown as ScanOutput & {
      readonly applied: ScanOutput["positions"];
    };
    const output: ScanOutput = {
      keys: keys.map(({ key, value, revision }) => ({ key, value, revision })),
      cursor,
      positions: applied,
    };
    return output as unknown as Json;
  });
}

/** Position of a scan in progress. */
interface Progress {
  readonly reverse: boolean;
  behind: string | null;
  cursor: string | null;
}

class ScanRun implements WorkloadRun {
  readonly model = kv();
  readonly #keys: readonly string[];
  readonly #random: Random;
  readonly #scans = new Map<Call, Progress>();
  /** Unfinished scans, which any client may continue. */
  readonly #open: Progress[] = [];
  #lastValue = 0;

  constructor({ keys, random }: WorkloadSettings) {
    // The numbers are not padded, so byte order differs from numeric order.
    this.#keys = Array.from({ length: 4 * keys }, (_, i) => `${PREFIX}${i}`);
    this.#random = random;
  }

  next(): Call {
    const dice = this.#random();
    const key = pick(this.#random, this.#keys);
    if (dice < 0.5) {
      const progress = this.#open.pop() ??
        { reverse: this.#random() < 0.3, behind: null, cursor: null };
      const call = page({ f: "scan", ...progress });
      this.#scans.set(call, progress);
      return call;
    }
    if (dice < 0.8) return kvCall({ f: "put", key, value: ++this.#lastValue });
    return dice < 0.95 ? kvCall({ f: "delete", key }) : kvCall({ f: "get", key });
  }

  saw(call: Call, outcome: Outcome): void {
    const progress = this.#scans.get(call);
    this.#scans.delete(call);
    if (progress === undefined) return;
    if (outcome.type === "ok") {
      const { keys, cursor } = outcome.output as unknown as ScanOutput;
      if (cursor === null) return;
      progress.cursor = cursor;
      progress.behind = keys.at(-1)?.key ?? progress.behind;
    }
    // A failed page is retried with the same cursor.
    this.#open.push(progress);
  }

  after(): readonly Call[] {
    return this.#keys.map((key) => kvCall({ f: "get", key }, { attemptsMax: 50 }));
  }

  finalWrites(): readonly Call[] {
    return this.#keys.map(overwrite);
  }

  operations(calls: readonly RecordedCall[]): Operation[] {
    const partitions = partitionsOf(calls);
    const plain = toOperations(calls.filter(({ kind }) => kind !== "page"));
    return [...plain, ...calls.flatMap((call) => this.#reads(call, partitions))];
  }

  /** Expands a page into one read for each key in its range. */
  #reads(call: RecordedCall, partitions: ReadonlyMap<string, string>): Operation[] {
    if (call.kind !== "page" || call.outcome?.type !== "ok") return [];
    const input = call.input as unknown as ScanInput;
    const output = call.outcome.output as unknown as ScanOutput;
    const found = new Map(output.keys.map((record) => [record.key, record]));
    return this.#keys.filter((key) => isCovered(key, input, output)).map((key) => {
      const record = found.get(key);
      const partition = partitions.get(key);
      const applied = partition === undefined ? undefined : output.positions[partition];
      return {
        process: `page ${call.call}, ${key}`,
        call: call.call,
        return: call.return!,
        input: { f: "get", key },
        output: record === undefined
          ? { status: 404 }
          : { status: 200, value: record.value, revision: record.revision },
        ...(partition === undefined ? {} : { partition }),
        ...(applied === undefined ? {} : { applied }),
      };
    });
  }

  violations({ calls }: RecordedRun): readonly Violation[] {
    return calls.flatMap((call) => {
      if (call.kind !== "page" || call.outcome?.type !== "ok") return [];
      const message = checkPage(
        call.input as unknown as ScanInput,
        call.outcome.output as unknown as ScanOutput,
      );
      return message === undefined
        ? []
        : [{ anomaly: "malformed scan page", message, calls: [call.call] }];
    });
  }
}

/** Maps keys to their partitions, using the responses to single-key calls. Keys never move. */
function partitionsOf(calls: readonly RecordedCall[]): Map<string, string> {
  const partitions = new Map<string, string>();
  for (const { input, outcome } of calls) {
    if (outcome?.type !== "ok" || outcome.partition === undefined) continue;
    partitions.set(String((input as unknown as KvInput).key), outcome.partition);
  }
  return partitions;
}

function isBehind(key: string, mark: string, reverse: boolean): boolean {
  return reverse ? key >= mark : key <= mark;
}

function isCovered(key: string, { reverse, behind }: ScanInput, output: ScanOutput): boolean {
  if (behind !== null && isBehind(key, behind, reverse)) return false;
  const last = output.keys.at(-1)?.key;
  return output.cursor === null || (last !== undefined && isBehind(key, last, reverse));
}

/** Checks one page's prefix, order and size. Returns a description of the violation, if any. */
export function checkPage(input: ScanInput, output: ScanOutput): string | undefined {
  const { reverse, behind } = input;
  let last = behind;
  for (const { key } of output.keys) {
    if (!key.startsWith(PREFIX)) return `a page for the prefix ${PREFIX} contains ${key}`;
    if (last !== null && isBehind(key, last, reverse)) {
      return `a page returns ${key} after ${last} in ${reverse ? "descending" : "ascending"} order`;
    }
    last = key;
  }
  if (output.keys.length > PAGE) {
    return `a page limited to ${PAGE} contains ${output.keys.length} keys`;
  }
  return undefined;
}

export const scanWorkload: WorkloadDefinition = {
  name: "scan",
  summary: "paginated scans in both directions, concurrent with puts and deletes",
  needs: ["kv", "scan"],
  kinds: ["page", "put", "delete"],
  partitions: 3,
  start: (settings) => new ScanRun(settings),
};
