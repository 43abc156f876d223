// What a node is started with. Values only; main.ts reads them from flags, tests write them down.

import { NEWEST_LEVEL } from "../base/levels.ts";
import type { CompressionOptions } from "./compression.ts";
import type { Address } from "../platform/ports.ts";
import type { ProtocolVersions } from "../transport/mod.ts";

// Addresses and labels are checked as the genesis record and the map check them.
export { isAddress, isLabel } from "../partition/mod.ts";

/** One of the first nodes, by the name it will bear. */
interface InitialNode {
  readonly name: string;
  readonly peer: Address;
}

/** The ports of the door for clients of Redis. */
interface RedisPorts {
  /** Serves every key, as HTTP does. */
  readonly plain: Address;
  /** For clients of clusters: serves the keys that this node leads, and redirects for the others. */
  readonly strict: Address;
  /** The address of the second one that such clients are given. */
  readonly advertise: Address;
  /** The address of the plain port that Sentinel clients are given; by default the bound one. */
  readonly advertisePlain?: Address;
}

export interface NodeConfig {
  readonly name: string;
  /** Where to listen. */
  readonly http: Address;
  readonly peer: Address;
  /** Addresses that members and clients are given; the listening ones if absent. */
  readonly advertiseHttp?: Address;
  readonly advertisePeer?: Address;
  /** Absent: the node does not listen for clients of Redis. */
  readonly redis?: RedisPorts;
  /** The first nodes of a new cluster, the same list on each of them; empty to join one. */
  readonly initial: readonly InitialNode[];
  /** Peer addresses of a running cluster's members, to join it. */
  readonly join: readonly Address[];
  /** Data partitions of a new cluster. */
  readonly partitions: number;
  /** Copies of each partition in a new cluster. */
  readonly replication: number;
  readonly host?: string;
  readonly zone?: string;
  readonly weight: number;
  readonly secret: Uint8Array;
  /** Versions of the peer protocol to speak; those of the program if absent. */
  readonly protocol?: ProtocolVersions;
  readonly valueSizeBytesMax: number;
  /**
   * Memory from which on writes that store values are refused, bytes; absent: MEMORY_SHARE_DEFAULT of the machine's,
   * where the platform tells it, else no limit.
   */
  readonly memoryMaxBytes?: number;
  /** Values are kept plain if absent. */
  readonly compression?: CompressionOptions;
  /** Peer address -> address to dial instead. */
  readonly dialOverrides: ReadonlyMap<Address, Address>;
  /** Log bytes of one group after which its next snapshot is taken. */
  readonly snapshotLogBytes: number;
  /** Sizes of the log's files and batches, for simulations; absent: the product's own. */
  readonly logSizes?: { readonly segmentSizeBytes: number; readonly batchSizeBytesMax: number };
  /** Bytes of entries that each group keeps in memory for slow followers, for simulations; absent: its share. */
  readonly logWindowBytes?: number;
  /** A node that is silent for this long counts as lost for good, ms. */
  readonly deadAfterMs: number;
  /** How long after the last node's upgrade the feature level rises by itself, ms; Infinity: never. */
  readonly raiseLevelAfterMs: number;
  /** Requests that take at least this long are logged, with where the time went; undefined: none are. */
  readonly slowRequestMs?: number;
  /** How long a request may take if the client names no limit, ms. */
  readonly requestTimeoutMs: number;
}

/** The newest feature level that the node knows and announces. */
export function levelKnownBy({ protocol }: Pick<NodeConfig, "protocol">): number {
  return protocol?.newest ?? NEWEST_LEVEL;
}

export { PONTOON_VERSION } from "../base/version.ts";
