// Parses and formats the Maelstrom-specific command-line flags.

import { type ConsistencyModel, consistencyNamed } from "../../checker/mod.ts";
import { parseChoice, parseInteger, UsageError } from "../base/flag_values.ts";
import { LATENCY_SHAPES } from "./network.ts";
import { DEFAULTS, type MaelstromOptions } from "./options.ts";
import { TOPOLOGIES } from "./topology.ts";

/** Flag definitions for `parseArgs`. */
export const MAELSTROM_FLAGS = {
  "node-count": { type: "string" },
  latency: { type: "string" },
  "latency-dist": { type: "string" },
  topology: { type: "string" },
  availability: { type: "string" },
  "consistency-models": { type: "string" },
  "max-txn-length": { type: "string" },
  "max-writes-per-key": { type: "string" },
  "nemesis-interval": { type: "string" },
  "log-stderr": { type: "boolean" },
} as const;

export type MaelstromFlags = {
  readonly [Name in keyof typeof MAELSTROM_FLAGS]?: Name extends "log-stderr" ? boolean : string;
};

export const MAELSTROM_HELP =
  `Options for maelstrom:COMMAND systems, with the same meaning as in Maelstrom:
  --node-count N             nodes n0, n1, …; --nodes starts at n1 instead      [5]
  --latency MS               mean delay of a message between nodes              [0]
  --latency-dist D           ${LATENCY_SHAPES.join(", ")}                     [constant]
  --topology T               ${TOPOLOGIES.join(", ")}   [grid]
  --consistency-models A,B   models to check transactions for                   [strict-serializable]
  --max-txn-length N         operations per transaction                         [4]
  --max-writes-per-key N     writes before a key is replaced                    [16]
  --nemesis-interval S       mean seconds between faults                        [2]
  --log-stderr               print the nodes' standard error`;

function seconds(text: string): number {
  const value = Number(text);
  if (/^\d*\.?\d+$/.test(text) && value > 0) return value;
  throw new UsageError(`--nemesis-interval must be a positive number of seconds: got ${text}`);
}

export function parseShare(text: string): number {
  const value = text === "total" ? 1 : Number(text);
  if (text !== "" && value >= 0 && value <= 1) return value;
  throw new UsageError(`--availability must be total or a number from 0 to 1: got ${text}`);
}

function models(text: string): ConsistencyModel[] {
  return text.split(",").map((part) => {
    const model = consistencyNamed(part.trim());
    if (model !== undefined) return model;
    throw new UsageError(
      `--consistency-models must list models such as serializable: got ${part.trim()}`,
    );
  });
}

/** Converts flag values to options. Throws `UsageError` on an invalid value. */
export function maelstromOptions(flags: MaelstromFlags): MaelstromOptions {
  const { latency, topology, availability } = flags;
  const shape = flags["latency-dist"];
  const consistency = flags["consistency-models"];
  const length = flags["max-txn-length"];
  const writes = flags["max-writes-per-key"];
  const interval = flags["nemesis-interval"];
  return {
    ...DEFAULTS,
    ...(flags["node-count"] !== undefined && { firstNode: 0 }),
    ...(latency !== undefined && { latencyMs: parseInteger(latency, "latency", 0) }),
    ...(shape !== undefined &&
      { latencyShape: parseChoice(shape, "latency-dist", LATENCY_SHAPES) }),
    ...(topology !== undefined && { topology: parseChoice(topology, "topology", TOPOLOGIES) }),
    ...(availability !== undefined && { availability: parseShare(availability) }),
    ...(consistency !== undefined && { consistency: models(consistency) }),
    ...(length !== undefined && { txnLengthMax: parseInteger(length, "max-txn-length") }),
    ...(interval !== undefined && { faultIntervalMs: seconds(interval) * 1000 }),
    ...(flags["log-stderr"] && { showsLogs: true }),
    ...(writes !== undefined && { keyWritesMax: parseInteger(writes, "max-writes-per-key") }),
  };
}

/** Returns the non-default flags that reproduce `options`, excluding the node count. */
export function formatFlags(options: MaelstromOptions): (readonly [name: string, value: string])[] {
  const all = [
    ["latency", options.latencyMs, DEFAULTS.latencyMs],
    ["latency-dist", options.latencyShape, DEFAULTS.latencyShape],
    ["topology", options.topology, DEFAULTS.topology],
    ["availability", options.availability ?? "", ""],
    ["consistency-models", options.consistency.join(","), DEFAULTS.consistency.join(",")],
    ["max-txn-length", options.txnLengthMax, DEFAULTS.txnLengthMax],
    ["max-writes-per-key", options.keyWritesMax, DEFAULTS.keyWritesMax],
    ["nemesis-interval", (options.faultIntervalMs ?? 0) / 1000, 0],
  ] as const;
  return all.filter(([, value, usual]) => value !== usual)
    .map(([name, value]) => [name, String(value)] as const);
}
