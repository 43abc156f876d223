// Turns a node's command line into its configuration, and checks that the flags fit together.

import { parseArgs } from "node:util";
import {
  COLLECTION_JSON_SIZE_BYTES_MAX,
  MEMORY_SHARE_DEFAULT,
  VALUE_SIZE_BYTES_MAX_DEFAULT,
  VALUE_SIZE_BYTES_MAX_HARD,
} from "../base/limits.ts";
import { PONTOON_VERSION } from "../base/version.ts";
import { NODE_FLAGS } from "../flags.ts";
import type { NodeConfig } from "../node/config.ts";
import { deriveBudgetBytes } from "../node/hosting/tiering/memory_budget.ts";
import { readMachineMemoryBytes } from "../platform/deno/mod.ts";
import type { LogLevel } from "../platform/ports.ts";
import {
  type Flags,
  parseAddress,
  parseClusterIds,
  parseLabel,
  parseMemorySize,
  parsePairs,
  readChoice,
  readDurationMs,
  readInteger,
  readOptional,
  readSize,
  shortenLabel,
} from "./flag_values.ts";
import { HELP } from "./help.ts";
import { describeProcess } from "./process_settings.ts";
import { readSecurityFlags, type SecurityFlags } from "./security.ts";

/**
 * Offset of the default cluster-mode port from the `--redis` port. It is subtracted if adding it
 * would exceed 65,535.
 */
const REDIS_CLUSTER_PORT_DISTANCE = 1000;

export interface Invocation {
  readonly config: Omit<NodeConfig, "secret">;
  readonly dataDir: string;
  readonly logLevel: LogLevel;
  readonly lifeline: boolean;
  /** Path of systemd's notification socket, which receives the watchdog keep-alives. */
  readonly watchdog: string | undefined;
  readonly security: SecurityFlags;
}

type Addresses = Pick<NodeConfig, "http" | "peer" | "advertiseHttp" | "advertisePeer" | "redis">;
type Membership = Pick<NodeConfig, "initial" | "join" | "role" | "dialOverrides">;

/** Prints the help or the version and exits, if asked. Throws if a flag is invalid. */
export function readFlags(args: string[]): Invocation {
  const { values } = parseArgs({ args, strict: true, options: NODE_FLAGS });
  if (values.help || values.version) {
    console.log(values.help ? HELP : PONTOON_VERSION);
    Deno.exit(0);
  }
  const { data } = values;
  const name = parseLabel(values.name, "--name");
  if (data === undefined || data === "") throw new Error("--data DIR is required");
  const logLevel = readChoice(values, "log-level", ["debug", "info", "warn", "error"]);
  const lifeline = values.lifeline !== undefined && !!readChoice(values, "lifeline", ["stdin"]);
  const addresses = readAddresses(values);
  const membership = readMembership(values, name, addresses.advertisePeer ?? addresses.peer);
  const compression = readChoice(values, "compression", ["off", "zstd"]);
  const thresholdBytes = readSize(values, "compression-threshold", 1, VALUE_SIZE_BYTES_MAX_HARD);
  const level = readInteger(values, "compression-level", 1, 19);
  const slowRequestMs = readDurationMs(values, "slow");
  const hasValueSizeMax = values["value-size-max"] !== undefined;
  values["value-size-max"] ??= String(VALUE_SIZE_BYTES_MAX_DEFAULT);
  const memoryMaxBytes = readOptional(values, "memory-max", parseMemorySize);
  const security = readSecurityFlags(values, addresses);
  return {
    security,
    dataDir: data,
    logLevel,
    lifeline,
    watchdog: values.watchdog,
    config: {
      name,
      ...addresses,
      ...membership,
      redisPipelines: readChoice(values, "redis-pipelines", ["ordered", "unordered"]),
      succeeds: readOptional(values, "succeeds", parseClusterIds),
      partitions: readInteger(values, "partitions", 1, 1024),
      replication: readInteger(values, "replicas", 1, 7),
      host: readOptional(values, "host", (text, flag) => parseLabel(shortenLabel(text), flag)),
      zone: values.zone ? parseLabel(values.zone, "--zone") : undefined,
      weight: readInteger(values, "weight", 1, 1000),
      valueSizeBytesMax: readSize(values, "value-size-max", 1, VALUE_SIZE_BYTES_MAX_HARD),
      ...(hasValueSizeMax ? {} : { documentSizeBytesMax: COLLECTION_JSON_SIZE_BYTES_MAX }),
      ...(memoryMaxBytes === undefined ? {} : { memoryMaxBytes }),
      ...(values.tiering ? { tiering: configureTiering(memoryMaxBytes) } : {}),
      ...(compression === "zstd" ? { compression: { thresholdBytes, level } } : {}),
      snapshotLogBytes: readSize(values, "snapshot-log-bytes", 8 * 1024, 2 ** 40),
      deadAfterMs: readDurationMs(values, "dead-after"),
      raiseLevelAfterMs: readDurationMs(values, "raise-level-after"),
      ...(slowRequestMs === 0 ? {} : { slowRequestMs }),
      requestTimeoutMs: readDurationMs(values, "request-timeout"),
      processSettings: describeProcess(values, security),
    },
  };
}

function readAddresses(values: Flags): Addresses {
  const http = parseAddress(values.http, "--http");
  const peer = parseAddress(values.peer, "--peer");
  const advertiseHttp = readOptional(values, "advertise-http", parseAddress);
  const advertisePeer = readOptional(values, "advertise-peer", parseAddress);
  const redis = readRedisPorts(values);
  return { http, peer, advertiseHttp, advertisePeer, ...(redis === undefined ? {} : { redis }) };
}

function readRedisPorts(values: Flags): NodeConfig["redis"] {
  const plain = readOptional(values, "redis", parseAddress);
  if (plain === undefined) {
    const flags = ["redis-cluster", "advertise-redis", "advertise-sentinel"] as const;
    const stray = flags.find((flag) => values[flag]);
    if (stray !== undefined) throw new Error(`--${stray} requires --redis`);
    return undefined;
  }
  const colon = plain.lastIndexOf(":");
  const above = Number(plain.slice(colon + 1)) + REDIS_CLUSTER_PORT_DISTANCE;
  const port = above <= 65_535 ? above : above - 2 * REDIS_CLUSTER_PORT_DISTANCE;
  const strict = readOptional(values, "redis-cluster", parseAddress) ??
    `${plain.slice(0, colon)}:${port}`;
  const advertise = readOptional(values, "advertise-redis", parseAddress) ?? strict;
  const host = values["advertise-redis"] === undefined ? plain : advertise;
  const advertisePlain = readOptional(values, "advertise-sentinel", parseAddress) ??
    host.slice(0, host.lastIndexOf(":")) + plain.slice(colon);
  return { plain, strict, advertise, advertisePlain };
}

/** Reads how the node with this name and advertised peer address finds its cluster. */
function readMembership(values: Flags, name: string, peer: string): Membership {
  const seeds = values.join?.split(",").map((seed) => parseAddress(seed, "--join")) ?? [];
  const named = parsePairs(values.initial, "--initial").map(([name, peer]) => ({
    name: parseLabel(name, "--initial"),
    peer,
  }));
  const isInitial = named.some((node) => node.name === name);
  if (named.length > 0 && !isInitial && seeds.length === 0) {
    throw new Error(
      `--initial must include this node, or come with --join: ${name} is not listed`,
    );
  }
  const role = readChoice(values, "role", ["voter", "read-replica"]);
  if (role === "read-replica" && (isInitial || seeds.length === 0)) {
    throw new Error("--role read-replica requires --join: an initial member always votes");
  }
  const alone = [{ name, peer }];
  const initial = isInitial ? named : seeds.length > 0 ? [] : alone;
  const overrides = parsePairs(values["dial-override"], "--dial-override").map(
    ([target, address]) => {
      const known = [...initial, ...named].find((node) => node.name === target);
      return [known?.peer ?? target, address] as [string, string];
    },
  );
  return {
    initial,
    join: seeds,
    ...(role === "read-replica" ? { role } : {}),
    dialOverrides: new Map(overrides),
  };
}

/** Derives the tiering budget from `--memory-max`, or from that flag's default. */
function configureTiering(memoryMaxBytes: number | undefined): NodeConfig["tiering"] {
  const limitBytes = memoryMaxBytes ??
    (readMachineMemoryBytes() ?? Infinity) * MEMORY_SHARE_DEFAULT;
  if (limitBytes < Infinity) return { budgetBytes: deriveBudgetBytes(limitBytes) };
  throw new Error(
    "--tiering needs a memory limit: pass --memory-max, or run Deno with " +
      "--allow-sys=statfs,systemMemoryInfo to use the default",
  );
}
