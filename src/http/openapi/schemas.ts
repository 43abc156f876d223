// Zod schemas for JSON request and response bodies. They validate requests and generate
// `/openapi.json`. Loading zod costs 60 ms and 12 MB, so only lazily loaded modules may import this
// file.

import { z } from "zod";
import { utf8Bytes } from "../../base/bytes.ts";
import { CACHE_POLICIES } from "../../base/cache_rules.ts";
import { KEY_SIZE_BYTES_MAX, REPLICATION_MAX } from "../../base/limits.ts";
import { PROBLEMS } from "../problem.ts";
import { TTL_SECONDS_MAX, TTL_SECONDS_MIN } from "../keys/ttl.ts";

const codes = Object.keys(PROBLEMS) as [string, ...string[]];

export function optionalText(description: string) {
  return z.string().optional().describe(description);
}

export const ProblemSchema = z.object({
  type: z.string().meta({ example: "urn:pontoon:problem:condition-failed" }),
  title: z.string(),
  status: z.int().min(300).max(599),
  detail: z.string(),
  code: z.enum(codes),
  retryable: z.boolean().describe(
    "Whether the same request may succeed later. A write with an unknown outcome can be " +
      "retried safely only with an idempotency key.",
  ),
  outcome: z.enum(["none", "unknown"]).describe(
    "none: this attempt had no effect and never will. unknown: it may have had an effect.",
  ),
  revision: z.int().optional().describe(
    "For condition-failed: the key's current revision, or 0 if it is absent.",
  ),
  token: z.int().optional().describe("For locked: the holder's fencing token."),
  ttlMs: z.int().optional().describe(
    "For locked: milliseconds until the lock expires unless it is renewed or released.",
  ),
  remedy: optionalText("For history-gone: how to recover."),
  cutOff: z.literal(true).optional().describe(
    "For no-leader: the node reaches no majority, so use another node.",
  ),
  leader: optionalText("For not-leader: URL of the leader."),
  epoch: z.int().optional().describe("For not-leader: epoch of the node's cluster map."),
  operation: z.int().optional().describe("Zero-based index of the failed operation in its branch."),
}).meta({ id: "Problem" });

export const KeyMembers = {
  key: optionalText("Absent if the key is not UTF-8."),
  key64: optionalText("The key in base64url, if it is not UTF-8."),
};

const RecordMetadata = {
  revision: z.int(),
  createRevision: z.int(),
  contentType: z.string(),
  ttlMs: z.number().optional().describe("Remaining TTL in milliseconds of partition time."),
};

export const RecordSchema = z.object({
  ...KeyMembers,
  value: z.unknown().describe("JSON values verbatim, text as a string, other bytes in base64."),
  encoding: z.literal("base64").optional(),
  long: z.literal(true).optional().describe(
    "The value is a large collection and is omitted. Read it in pages with GET /key/{key}?limit=.",
  ),
  next: z.string().nullable().optional().describe(
    "For a page: the `after` cursor of the next page, or null on the last page.",
  ),
  ...RecordMetadata,
}).meta({ id: "Record" });

export const KeyRecordSchema = z.object({ ...KeyMembers, ...RecordMetadata }).meta({
  id: "KeyRecord",
});

export const WrittenSchema = z.object({
  ...KeyMembers,
  revision: z.int(),
  created: z.boolean(),
}).meta({ id: "Written" });

export const DeletedSchema = z.object({
  ...KeyMembers,
  deleted: z.literal(true),
  revision: z.int(),
}).meta({ id: "Deleted" });

export const TouchedSchema = z.object({
  ...KeyMembers,
  revision: z.int(),
}).meta({ id: "Touched" });

export const TimeToLiveSchema = z.strictObject({
  ttl: z.number().min(TTL_SECONDS_MIN).max(TTL_SECONDS_MAX).nullable().describe(
    "TTL in seconds from now, or null to remove the TTL.",
  ),
}).meta({ id: "TimeToLive" });

const NodeName = z.string().min(1).max(255);

function memberAction<Verb extends string>(operation: Verb, description: string) {
  return z.strictObject({
    action: z.literal(operation),
    node: NodeName.meta({ description, example: "n3" }),
  });
}

const ZoneLabel = z.string().regex(/^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/);

export const MemberChangeSchema = z.discriminatedUnion("action", [
  z.strictObject({
    action: z.literal("add"),
    peer: z.string().max(300).regex(/^[^\s/@]+:\d{1,5}$/, "must be host:port").meta({
      description: "Peer address of a running node that belongs to no cluster.",
      example: "127.0.0.1:7104",
    }),
  }),
  memberAction("remove", "Name or nodeId of a member."),
  memberAction("drain", "Member whose replicas are moved to other nodes. It remains a member."),
  memberAction("activate", "Member whose drain or pending removal is cancelled."),
  z.strictObject({
    action: z.literal("zone"),
    node: NodeName.describe("Member whose zone changes."),
    zone: ZoneLabel.nullable().describe("The zone, or null for none."),
  }),
]).meta({ id: "MemberChange" });

export const LevelSchema = z.strictObject({
  action: z.literal("raise").describe(
    "Raises the feature level to the highest that every member supports. Nodes cannot be downgraded afterwards.",
  ),
}).meta({ id: "LevelChange" });

const PlacementSettingSchema = z.enum(["auto", "gathered", "spread"]).describe(
  "`gathered` gives the partitions of a replica set one leader. `spread` gives every node its share. With `auto`, a new cluster gathers its leaders while every voting node stores every partition.",
);

export const PlacementSchema = z.strictObject({ placement: PlacementSettingSchema })
  .meta({ id: "LeaderPlacementChange" });

export const CacheSchema = z.strictObject({
  prefix: z.string().refine(
    (text) => text.isWellFormed() && utf8Bytes(text).length <= KEY_SIZE_BYTES_MAX,
    "must be well-formed text, no longer than a key",
  ).meta({ description: "Key prefix, which may be empty.", example: "cache:" }),
  policy: z.enum(CACHE_POLICIES).nullable().describe("Null removes the rule."),
  redisOnly: z.boolean().optional().describe("Evict only values that Redis clients wrote."),
}).meta({ id: "CacheRule" });

export const CopiesSchema = z.strictObject({
  replicas: z.int().min(1).max(REPLICATION_MAX).optional().meta({
    description: "Replication factor of each data partition. Required unless `copies` is given. " +
      "Replicas beyond the number of members are created when new members join.",
    example: 5,
  }),
  copies: z.int().min(1).max(REPLICATION_MAX).optional().describe(
    "Alias of `replicas`. Sending both is an error.",
  ),
  force: z.boolean().optional().describe("Allows a replication factor below three."),
}).refine(({ replicas, copies }) => (replicas === undefined) !== (copies === undefined), {
  path: ["replicas"],
  message: "specify either replicas or its alias copies, but not both",
}).meta({ id: "Copies", example: { replicas: 5 } });

export const MoveSchema = z.strictObject({
  from: NodeName.describe("Name or nodeId of the node that loses its replica."),
  to: NodeName.describe("Name or nodeId of the node that receives the replica."),
}).meta({ id: "Move" });

export const HandOverSchema = z.strictObject({
  to: NodeName.describe("Name or nodeId of the new leader."),
}).meta({ id: "HandOver" });

export const ZoneSchema = z.strictObject({
  preferredZone: ZoneLabel.nullable().describe(
    "Zone to which leadership moves if it contains a voter, or null for no preference.",
  ),
}).meta({ id: "PreferredZone" });

export const TransferSchema = z.strictObject({
  partition: z.int().min(0),
  to: NodeName.describe("Name or nodeId of the new leader."),
}).meta({ id: "Transfer" });

export const AcceptedSchema = z.object({
  accepted: z.literal(true),
  epoch: z.int().optional().describe("Epoch of the cluster map that records the change."),
  count: z.int().optional().describe("Number of transactions that were abandoned."),
  missing: z.int().optional().describe(
    "Number of replicas that cannot be placed on any member yet.",
  ),
  survives: z.int().optional().describe(
    "Number of node failures that a partition tolerates with this replication factor.",
  ),
}).meta({ id: "Accepted" });

export const StoppableSchema = z.object({ stoppable: z.boolean(), reason: z.string() })
  .meta({ id: "Stoppable" });

const MarginSchema = z.object({
  failures: z.int().describe(
    "Units that can fail in any combination, or -1 if a partition is unavailable.",
  ),
  limit: z.string().describe("An example of one failure more."),
}).meta({ id: "Margin" });

export const StatusSchema = z.object({
  tolerates: z.object({
    node: MarginSchema,
    host: MarginSchema.optional(),
    zone: MarginSchema.optional(),
  }),
  brokenLinks: z.array(
    z.object({ between: z.array(z.string()), isRelayed: z.boolean(), forMs: z.number() }),
  ),
  narrowLinks: z.array(z.object({ name: z.string(), to: z.array(z.string()) })).optional()
    .describe("Members that have given up the lead, because their links were too narrow."),
  stalledDisks: z.array(z.string()),
  fullDisks: z.array(z.string()).optional().describe(
    "Members that lack the disk space for a write.",
  ),
  slowFollowers: z.array(z.string()).optional().describe(
    "Members that cannot keep up with a partition's log.",
  ),
  overloaded: z.array(
    z.object({ name: z.string(), waiting: z.int(), delayMs: z.int(), rejected: z.int() }),
  ).optional().describe("Members at which requests wait for CPU time or memory."),
  slowCpus: z.array(z.string()).optional().describe(
    "Members that lead nothing because they have much less CPU time than the others.",
  ),
  silent: z.array(z.string()).describe("Members that did not respond."),
  dead: z.array(z.string()).optional().describe("The silent members that have been declared dead."),
  silentReadReplicas: z.array(z.string()).optional().describe(
    "Read replicas that this node does not reach. They affect no margin.",
  ),
  pendingRebuilds: z.array(z.object({ from: z.string(), to: z.array(z.string()) })).optional()
    .describe("Silent members that are not dead yet, and the members that could replace them."),
  stalledMoves: z.array(
    z.object({ partition: z.int(), to: z.array(z.string()), isCancelled: z.boolean() }),
  )
    .optional().describe("Moves that hang, or were recently cancelled for lack of progress."),
  unfitMoves: z.array(z.object({ partition: z.int(), reason: z.string(), missingBytes: z.int() }))
    .optional().describe("Moves for which no member has the memory or the disk space."),
  belowReplication: z.object({ partitions: z.int(), voters: z.int(), replication: z.int() })
    .optional().describe(
      "The number of data partitions with fewer voters on living members than the replication factor, and the fewest such voters.",
    ),
  isSingleNode: z.literal(true).optional().describe(
    "Present if the cluster has only ever had one member.",
  ),
  soleLeader: z.string().optional().describe("The member at which all leaders are gathered."),
  idleMembers: z.array(z.string()).optional().describe(
    "Members that lead nothing because there are too few partitions.",
  ),
  caches: z.array(CacheSchema).optional().describe("The cache rules within the token's prefixes."),
  settingHashes: z.record(z.string(), z.int()).optional().describe(
    "Checksums of the responding node's settings that should be equal on all members.",
  ),
}).meta({ id: "Status" });

export const SettingsSchema = z.object({
  name: z.string(),
  settings: z.record(
    z.string(),
    z.union([z.string(), z.number(), z.boolean(), z.array(z.string()), z.null()]),
  ).describe("The values by flag, with the defaults filled in."),
}).meta({ id: "Settings" });

export const HealthSchema = z.object({
  ready: z.boolean(),
  reason: z.string(),
  troubles: z.array(z.object({
    code: z.enum(["disk-full", "disk-slow", "memory-full", "no-leader", "value-damaged"]),
    detail: z.string(),
  })).optional(),
}).meta({ id: "Health" });

const ReplicaSchema = z.object({
  replicaId: z.int(),
  nodeId: z.string(),
  role: z.enum(["voter", "learner", "read-replica"]),
  matchIndex: z.int().optional().describe("Known to the leader only."),
  lag: z.int().optional(),
  isLagMinimum: z.literal(true).optional().describe(
    "Present if the replica has acknowledged nothing to this leader, so that it may lack more.",
  ),
  copyAgeMs: z.int().optional().describe(
    "Age of the oldest entry of a data partition that a read replica lacks, or 0 if it lacks none.",
  ),
}).meta({ id: "Replica" });

export const HashesSchema = z.object({
  node: z.string().describe("nodeId"),
  partitions: z.array(z.object({
    partition: z.int(),
    applied: z.int().describe("Log index at which the hash was computed."),
    hash: z.string().describe("16 hex digits."),
  })),
}).meta({ id: "Hashes" });

export const ClusterSchema = z.object({
  clusterId: z.string(),
  succeeds: z.array(z.string()).optional().describe("The node's --succeeds, if it has that flag."),
  nodeId: z.string(),
  name: z.string(),
  version: z.string(),
  epoch: z.int(),
  cutOff: z.literal(true).optional().describe(
    "Present while the node reaches no majority. Its view may then be outdated.",
  ),
  featureLevel: z.object({
    level: z.int().describe(
      "Current feature level, which determines the entries and commands that nodes may write.",
    ),
    newest: z.int().describe("Highest level that the responding node supports."),
    heldBackBy: z.array(z.object({ name: z.string(), level: z.int().optional() })).describe(
      "Members that support only a lower level. `level` is absent if the member did not respond.",
    ),
    raisesInMs: z.int().optional().describe(
      "Milliseconds until the level is raised automatically.",
    ),
  }).meta({ id: "FeatureLevel" }),
  tiering: z.object({
    state: z.enum(["off", "waiting", "on"]).describe(
      "`waiting`: `--tiering` is set, but the feature level is too low.",
    ),
    budgetBytes: z.number().optional(),
    hotBytes: z.number(),
    indexBytes: z.number(),
    coldBytes: z.number(),
    fileBytes: z.number(),
    coldReads: z.int(),
    readMs: z.number().optional().describe("Mean duration of a disk read."),
    compactedBytes: z.number(),
    repairs: z.int(),
    damagedFiles: z.int(),
  }).optional().describe(
    "The responding node's tiered storage, if it has `--tiering` or value files.",
  ),
  copies: z.int().describe("Target replication factor of data partitions."),
  caches: z.array(CacheSchema).describe("Cache rules within the token's prefixes."),
  leaderPlacement: z.object({
    placement: z.enum(["gathered", "spread"]).describe("The placement in force."),
    setting: PlacementSettingSchema,
    reason: z.string(),
  }),
  members: z.array(
    z.object({
      nodeId: z.string(),
      name: z.string(),
      http: z.string(),
      peer: z.string(),
      state: z.enum(["active", "draining", "drained", "leaving"]),
      replicas: z.int().describe("Number of data partition replicas assigned in the cluster map."),
      weight: z.number(),
      role: z.literal("read-replica").optional().describe(
        "Present if the member has a copy of every partition and never votes.",
      ),
      zone: z.string().optional(),
      host: z.string().optional(),
      reachable: z.boolean(),
      roundTripMs: z.int().optional().describe("Shortest recent round trip from this node."),
      dead: z.literal(true).optional().describe(
        "Present if the member has been unreachable for `--dead-after`.",
      ),
      gossip: z.enum(["alive", "suspect", "dead"]).optional(),
      load: z.object({
        requestsPerSecond: z.number(),
        leaderCount: z.int(),
        replicaCount: z.int(),
        logBytes: z.number(),
        diskFreeBytes: z.number(),
      }).optional(),
    }).meta({ id: "Member" }),
  ),
  partitions: z.array(
    z.object({
      partition: z.int(),
      term: z.int(),
      leader: z.int().describe("replicaId of the leader, or 0 if it is unknown."),
      leaderNodeId: z.string().optional(),
      commitIndex: z.int(),
      appliedIndex: z.int(),
      last: z.object({ term: z.int(), index: z.int() }).optional().describe(
        "Term and index of the last log entry.",
      ),
      replicas: z.array(ReplicaSchema),
      asleep: z.boolean().describe("Whether the Raft group is quiesced because it is idle."),
      keys: z.int().optional(),
      dataBytes: z.number().optional(),
      load: z.object({
        reads: z.int(),
        writes: z.int(),
        readBytes: z.int(),
        writtenBytes: z.int(),
      }).optional().describe("Client operations that this node has executed since it was started."),
      logBytes: z.number().describe("Log bytes since the last snapshot."),
      snapshotBytes: z.number(),
      health: z.string(),
    }).meta({ id: "Partition" }),
  ),
  routing: z.array(
    z.object({
      partition: z.int(),
      slots: z.array(z.tuple([z.int(), z.int()])).describe(
        "Hash slots, as half-open ranges [start, end).",
      ),
      replicas: z.array(z.string()).describe(
        "Node IDs of the voters in the cluster map. See `moves` for pending changes.",
      ),
      readers: z.array(z.string()).optional().describe(
        "Node IDs of the active read replicas, which serve stale reads.",
      ),
      leader: optionalText("Absent while the leader is unknown."),
      preferredZone: z.string().optional(),
    }).meta({ id: "Routing" }),
  ).describe("Routing table for clients, with one entry per data partition."),
  moves: z.array(
    z.object({
      partition: z.int(),
      beganEpoch: z.int(),
      adding: z.array(z.string()).describe("Nodes."),
      removing: z.array(z.string()).describe("Nodes."),
      phase: z.enum(["learning", "promoted"]),
      cancelled: z.boolean(),
      progress: z.array(z.object({
        nodeId: z.string(),
        matchIndex: z.int(),
        lag: z.int().describe("Number of log entries that the replica is behind."),
      })).optional().describe("Reported only by the partition's leader."),
      waitingFor: z.string().optional(),
    }).meta({ id: "MoveUnderWay" }),
  ),
  plan: z.object({
    waiting: z.int().describe("Number of moves queued behind those in progress."),
    blocked: z.array(
      z.object({ partition: z.int(), reason: z.string(), missingBytes: z.int().optional() }),
    ),
  }).optional().describe("Reported only by the meta group's leader."),
}).meta({ id: "Cluster" });
