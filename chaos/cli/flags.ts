// The chaos runner's flags, and their defaults.

import { parseArgs } from "node:util";
import { parseChoice, UsageError } from "../base/flag_values.ts";
import { MAELSTROM_FLAGS } from "../maelstrom/flags.ts";
import { MAELSTROM_WORKLOADS } from "../maelstrom/workloads/mod.ts";
import type { ClientHabit } from "../workloads/clients.ts";
import { EDGE_WORKLOADS, WORKLOADS } from "../workloads/mod.ts";

export const WORKLOAD_NAMES = [...WORKLOADS, ...EDGE_WORKLOADS].map(({ name }) => name);
export const MESSAGE_WORKLOAD_NAMES = MAELSTROM_WORKLOADS.map(({ name }) => name);
/** The combination that exposes split brain, premature acknowledgement and dirty reads fastest. */
export const NEMESIS_DEFAULT = "kill+partition";
/** Default of `--recovery-time` for a user's system or an external system. */
export const RECOVERY_TIME = "15s";
export const TIME_LIMIT = "10s";
/** The default of a Pontoon node. */
export const PARTITIONS = 8;
/** Flag value that selects every workload or nemesis, in one run each. */
export const EACH = "each";

/** Flag defaults for one client protocol (HTTP or Maelstrom messages). */
export interface ProtocolDefaults {
  readonly workloads: readonly string[];
  readonly workload: string;
  readonly nemesis: string;
  readonly nodes: string;
  readonly concurrency: string;
  readonly rate: string;
  readonly clients: ClientHabit;
}

export const HTTP: ProtocolDefaults = {
  workloads: WORKLOAD_NAMES,
  workload: "register",
  nemesis: NEMESIS_DEFAULT,
  nodes: "3",
  concurrency: "10",
  rate: "300",
  clients: "mixed",
};

export const MESSAGES: ProtocolDefaults = {
  workloads: MESSAGE_WORKLOAD_NAMES,
  workload: "lin-kv",
  nemesis: "none",
  nodes: "5",
  concurrency: "1n",
  rate: "100",
  clients: "stick",
};

export type Flags = ReturnType<typeof parseFlags>;

/** Splits a command line into its flags, without interpreting their values. */
export function parseFlags(args: readonly string[]) {
  const text = (fallback: string) => ({ type: "string", default: fallback }) as const;
  // Maelstrom command lines start with `test`. Their positional arguments are passed to the node.
  const hasMaelstromSyntax = args[0] === "test";
  try {
    const { values, positionals } = parseArgs({
      args: args.slice(hasMaelstromSyntax ? 1 : 0),
      strict: true,
      allowPositionals: true,
      options: {
        system: { type: "string" },
        bin: { type: "string" },
        ready: { type: "string" },
        leader: { type: "string" },
        mutant: { type: "string" },
        tiering: { type: "boolean" },
        "read-replicas": { type: "string" },
        site: { type: "string", multiple: true },
        edge: { type: "string", multiple: true },
        workload: { type: "string", short: "w" },
        consistency: { type: "string" },
        set: { type: "string", multiple: true },
        nemesis: { type: "string" },
        series: { type: "boolean" },
        omit: { type: "string" },
        "lead-in-turn": { type: "boolean" },
        fault: { type: "string", multiple: true },
        nodes: { type: "string" },
        concurrency: { type: "string" },
        keys: text("5"),
        "key-count": { type: "string" },
        rate: { type: "string" },
        clients: { type: "string" },
        ...MAELSTROM_FLAGS,
        net: { type: "string" },
        hosts: { type: "string" },
        expect: text(""),
        "time-limit": { type: "string" },
        "fault-duration": { type: "string" },
        "fault-interval": { type: "string" },
        "recovery-time": { type: "string" },
        "failover-time": { type: "string" },
        partitions: { type: "string" },
        jobs: { type: "string" },
        schedule: { type: "string" },
        "negative-balances": { type: "boolean" },
        runs: text("1"),
        "test-count": { type: "string" },
        seed: { type: "string" },
        out: text("reports"),
        resume: { type: "string" },
        budget: { type: "string" },
        against: { type: "string" },
        accept: { type: "string" },
        shrink: { type: "string" },
        canary: { type: "string" },
        "include-source": { type: "boolean" },
        junit: { type: "string" },
        help: { type: "boolean", short: "h" },
      },
    });
    // Text copied from a web page may have a typographic dash in place of a hyphen.
    const stray = positionals.find((word) => values.bin === undefined || /^[–—]/.test(word));
    if (stray !== undefined) throw new Error(`Unexpected argument ${stray}`);
    return { ...values, words: positionals, hasMaelstromSyntax };
  } catch (cause) {
    throw new UsageError(cause instanceof Error ? cause.message : String(cause));
  }
}

/** Returns the values of one flag, even from a command line that `parseFlags` rejects. */
export function peekFlag(args: readonly string[], name: string): string[] {
  const options = { [name]: { type: "string", multiple: true } } as const;
  const given = parseArgs({ args: [...args], strict: false, options }).values[name];
  return [given].flat().filter((value) =>
    typeof value === "string" && !value.startsWith("-")
  ) as string[];
}

export function parseList<T extends string>(text: string, flag: string, names: readonly T[]): T[] {
  if (text === EACH) return [...names];
  return text.split(",").map((name) => parseChoice(name, flag, names));
}
