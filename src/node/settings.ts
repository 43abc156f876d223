// Describes a node's configuration in terms of its flags, with the defaults filled in. Each value is
// listed explicitly, so that a new field of the configuration cannot leak a secret.

import { crc32 } from "node:zlib";
import type { Settings } from "../base/views/settings_view.ts";
import type { NodeConfig } from "./config.ts";

const UNITS_MS = [["d", 86_400_000], ["h", 3_600_000], ["m", 60_000], ["s", 1000]] as const;

/** Formats a duration exactly, in a form that the flags accept. */
function formatDuration(durationMs: number): string {
  if (durationMs === Infinity) return "never";
  const unit = UNITS_MS.find(([, unitMs]) => durationMs >= unitMs && durationMs % unitMs === 0);
  return unit === undefined ? `${durationMs}ms` : `${durationMs / unit[1]}${unit[0]}`;
}

export function describeSettings(config: NodeConfig): Settings {
  const { compression, redis } = config;
  return {
    "name": config.name,
    "http": config.http,
    "peer": config.peer,
    "advertise-http": config.advertiseHttp ?? config.http,
    "advertise-peer": config.advertisePeer ?? config.peer,
    "redis": redis?.plain ?? null,
    "redis-cluster": redis?.strict ?? null,
    "redis-pipelines": config.redisPipelines ?? "ordered",
    "advertise-redis": redis?.advertise ?? null,
    "advertise-sentinel": redis?.advertisePlain ?? null,
    "host": config.host ?? null,
    "zone": config.zone ?? null,
    "weight": config.weight,
    "role": config.role ?? "voter",
    "initial": config.initial.map(({ name, peer }) => `${name}=${peer}`),
    "join": config.join,
    "succeeds": config.succeeds ?? [],
    "dial-override": [...config.dialOverrides].map(([peer, address]) => `${peer}=${address}`),
    "partitions": config.partitions,
    "replicas": config.replication,
    "dead-after": formatDuration(config.deadAfterMs),
    "raise-level-after": formatDuration(config.raiseLevelAfterMs),
    "slow": formatDuration(config.slowRequestMs ?? 0),
    "request-timeout": formatDuration(config.requestTimeoutMs),
    "value-size-max": config.valueSizeBytesMax,
    "memory-max": config.memoryMaxBytes ?? null,
    "tiering": config.tiering !== undefined,
    "compression": compression === undefined ? "off" : "zstd",
    "compression-threshold": compression?.thresholdBytes ?? null,
    "compression-level": compression?.level ?? null,
    "snapshot-log-bytes": config.snapshotLogBytes,
    ...config.processSettings,
  };
}

/**
 * Returns a checksum of each setting that gives one request different results at different nodes.
 * It leaves out the settings that often differ on purpose, such as addresses and memory limits.
 */
export function hashSharedSettings(settings: Settings): Record<string, number> {
  const shared = {
    "value-size-max": settings["value-size-max"],
    "request-timeout": settings["request-timeout"],
    "cors-origin": settings["cors-origin"],
    "token-file": Boolean(settings["token-file"]),
    ...settings.redis !== null && { "redis-pipelines": settings["redis-pipelines"] },
  };
  return Object.fromEntries(
    Object.entries(shared).map(([flag, value]) => [flag, crc32(JSON.stringify(value ?? null))]),
  );
}
