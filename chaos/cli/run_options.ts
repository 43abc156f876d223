// Parses the options that all runs of a command line share.

import { parseDurationMs } from "../../src/base/duration.ts";
import { type Expectation, EXPECTATIONS } from "../check/coverage_checks.ts";
import { parseChoice, parseInteger, UsageError } from "../base/flag_values.ts";
import {
  MAELSTROM_FLAGS,
  type MaelstromFlags,
  maelstromOptions,
  parseShare,
} from "../maelstrom/flags.ts";
import { MAELSTROM_PREFIX } from "../maelstrom/system.ts";
import { MUTANTS } from "../mutants/catalogue.ts";
import type { RunOptions } from "../options.ts";
import { COMMAND_PREFIX } from "../systems/program/command.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { CLIENT_HABITS, type ClientHabit } from "../workloads/clients.ts";
import { type Flags, MESSAGES, parseList, PARTITIONS, RECOVERY_TIME, TIME_LIMIT } from "./flags.ts";
import type { Target } from "./target.ts";

/** The options of a run, without those in which the runs of a campaign differ. */
export type BaseOptions = Omit<RunOptions, "workload" | "nemeses" | "seed">;

export function parseRunOptions(flags: Flags, target: Target, isSeries: boolean): BaseOptions {
  const { system, protocol, isForeign, nodes, hosts, net, sites, edges } = target;
  const { tiering, readReplicas, partitions } = parseStoreFlags(flags, system);
  const pacing = parsePacing(flags);
  const faults = flags.fault ?? [];
  const recoveryTime = flags["recovery-time"] ??
    (isForeign || isSeries ? RECOVERY_TIME : undefined);
  const path = (flag: "ready" | "leader") =>
    flags[flag] === undefined ? {} : { [flag]: parseHttpPath(flags[flag], flag, system) };
  return {
    system,
    ...path("ready"),
    ...path("leader"),
    ...(flags.mutant === undefined ? {} : { mutant: parseMutant(flags.mutant, system) }),
    ...(tiering && { tiering }),
    ...(readReplicas > 0 && { readReplicas }),
    ...(sites.length > 0 && { sites }),
    ...(edges.length > 0 && { edges }),
    ...(faults.length > 0 ? { faults } : {}),
    ...parseSettings(flags.set ?? [], system),
    ...(partitions !== undefined && { partitions: parseInteger(partitions, "partitions") }),
    nodes,
    ...parseLoad(flags, target),
    net,
    ...(hosts && { hosts }),
    expect: flags.expect === "" ? [] : parseList<Expectation>(flags.expect, "expect", EXPECTATIONS),
    timeLimitMs: parseDuration(flags["time-limit"] ?? TIME_LIMIT, "time-limit", 100),
    ...pacing,
    ...(recoveryTime !== undefined && { recoveryMs: parseDuration(recoveryTime, "recovery-time") }),
    ...(flags["include-source"] && { includesSource: true }),
    ...(flags["lead-in-turn"] && { leadsInTurn: true }),
    ...(flags["negative-balances"] && { negativeBalances: true }),
    ...parseMaelstromFlags(flags, protocol === MESSAGES),
  };
}

/** Validates the flags that only Pontoon has. */
function parseStoreFlags(
  flags: Flags,
  system: string,
): { tiering: boolean; readReplicas: number; partitions: string | undefined } {
  if (flags.tiering && system !== "pontoon") {
    throw new UsageError(`--tiering requires --system pontoon: got ${system}`);
  }
  const readReplicas = parseInteger(flags["read-replicas"] ?? "0", "read-replicas", 0);
  if (readReplicas > 0 && system !== "pontoon") {
    throw new UsageError(`--read-replicas requires --system pontoon: got ${system}`);
  }
  if (flags.partitions !== undefined && !system.startsWith("pontoon")) {
    throw new UsageError(`--partitions requires --system pontoon: got ${system}`);
  }
  // Mutants, snapshots and cold data are reached sooner if the load stays in few partitions.
  const isFocused = flags.mutant !== undefined || flags.tiering || flags.expect !== "";
  const partitions = flags.partitions ??
    (system === "pontoon" && !isFocused ? `${PARTITIONS}` : undefined);
  return { tiering: flags.tiering === true, readReplicas, partitions };
}

function parseLoad(
  flags: Flags,
  { nodes, protocol }: Target,
): Pick<RunOptions, "concurrency" | "keys" | "rate" | "clients"> {
  return {
    concurrency: parseConcurrency(flags.concurrency ?? protocol.concurrency, nodes),
    keys: parseInteger(flags["key-count"] ?? flags.keys, "keys"),
    rate: parseRate(flags.rate ?? protocol.rate),
    clients: parseChoice<ClientHabit>(
      flags.clients ?? (flags.consistency === undefined ? protocol.clients : "stick"),
      "clients",
      CLIENT_HABITS,
    ),
  };
}

/** Parses a client count, or a multiple of the node count (`2n`). */
function parseConcurrency(text: string, nodes: number): number {
  const times = /^(\d+)n$/.exec(text);
  return times === null
    ? parseInteger(text, "concurrency")
    : parseInteger(times[1]!, "concurrency") * nodes;
}

/** Parses `--rate`. Zero disables the clients, as in Maelstrom's leader election tutorial. */
function parseRate(text: string): number {
  if (/^\d*\.?\d+$/.test(text)) return Number(text);
  throw new UsageError(`--rate must be a non-negative number: got ${text}`);
}

export function parseDuration(text: string, flag: string, leastMs = 0): number {
  const durationMs = parseDurationMs(text, "s") ?? -1;
  if (durationMs < leastMs) {
    const least = leastMs === 0 ? "" : ` of at least ${leastMs}ms`;
    throw new UsageError(`--${flag} must be a duration${least}, such as 60s or 2m: got ${text}`);
  }
  return durationMs;
}

/** Parses a duration, or a range of durations such as `1s..4s`. */
function parseRange(text: string, flag: string, leastMs: number): readonly [number, number] {
  const [low, high = low, ...more] = text.split("..").map((one) =>
    parseDuration(one, flag, leastMs)
  );
  if (more.length === 0 && low! <= high!) return [low!, high!];
  throw new UsageError(`--${flag} must be a duration or a range such as 1s..4s: got ${text}`);
}

export function parsePacing(
  flags: Flags,
): Pick<RunOptions, "faultMs" | "quietMs" | "failoverMs" | "schedule"> {
  const { "fault-duration": duration, "fault-interval": interval, schedule } = flags;
  const failover = flags["failover-time"];
  return {
    ...(failover !== undefined && { failoverMs: parseDuration(failover, "failover-time") }),
    ...(duration !== undefined && { faultMs: parseRange(duration, "fault-duration", 0) }),
    ...(interval !== undefined && { quietMs: parseRange(interval, "fault-interval", 10) }),
    ...(schedule !== undefined &&
      { schedule: parseChoice(schedule, "schedule", ["concurrent", "sequential"] as const) }),
  };
}

function parseMaelstromFlags(
  flags: MaelstromFlags,
  isMaelstrom: boolean,
): Pick<RunOptions, "maelstrom" | "availability"> {
  if (!isMaelstrom) {
    const foreign = Object.keys(MAELSTROM_FLAGS)
      .find((name) => name !== "availability" && flags[name as keyof MaelstromFlags] !== undefined);
    const { availability } = flags;
    if (foreign === undefined) {
      return availability === undefined ? {} : { availability: parseShare(availability) };
    }
    throw new UsageError(`--${foreign} requires a system of the form ${MAELSTROM_PREFIX}COMMAND`);
  }
  return { maelstrom: maelstromOptions(flags) };
}

function parseHttpPath(text: string, flag: string, system: string): string {
  if (!system.startsWith(COMMAND_PREFIX)) {
    throw new UsageError(`--${flag} requires a system of the form ${COMMAND_PREFIX}COMMAND`);
  }
  if (!text.startsWith("/")) {
    throw new UsageError(`--${flag} must be a path such as /health: got ${text}`);
  }
  return text;
}

/** Validates `--mutant`. Mutants exist only for Pontoon. */
function parseMutant(text: string, system: string): string {
  if (system !== "pontoon") {
    throw new UsageError(`--mutant requires --system pontoon: got ${system}`);
  }
  if (!MUTANTS.some(({ name }) => name === text)) {
    throw new UsageError(`--mutant must be a name from deno task mutants --list: got ${text}`);
  }
  return text;
}

/** Parses the `--set` flags. */
function parseSettings(texts: readonly string[], system: string): Pick<RunOptions, "settings"> {
  if (texts.length === 0) return {};
  if (!isModulePath(system) && !/^(pontoon|mariadb|postgres|etcd)/.test(system)) {
    throw new UsageError(
      `--set requires pontoon, mariadb, postgres, etcd or a module: got ${system}`,
    );
  }
  const pairs = texts.map((text) => {
    const [, name, value] = /^([\w.-]+)=(.*)$/.exec(text) ?? [];
    if (name === undefined) {
      throw new UsageError(`--set must have the form NAME=VALUE: got ${text}`);
    }
    return [name, value!];
  });
  return { settings: Object.fromEntries(pairs) };
}
