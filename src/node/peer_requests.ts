// Answers what other nodes ask over the links. An answer always comes; what goes wrong is in it.

import { type BytesReader, CodecError } from "../base/codec.ts";
import type { LogIndex, NodeId, PartitionId } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import type { Platform } from "../platform/ports.ts";
import type { Wal } from "../wal/mod.ts";
import { failure, NOT_LEADER } from "./failure.ts";
import {
  encodeChangesAnswer,
  encodePlainAnswer,
  encodeWriteAnswer,
  openRequest,
  RequestKind,
} from "./forward.ts";
import type { HostedData } from "./hosting/group.ts";
import { surveyAnswer } from "./routing/leader_survey.ts";
import { decodeEnvelope, isSettling, mayShare } from "../store/mod.ts";
import { encodeJointAnswer, readJointRequest } from "./page_codec.ts";
import { readHere } from "./routing/joint_pages.ts";
import {
  ITEMS,
  MOMENT,
  PAGE,
  type ReadKind,
  RECORD,
  TOGETHER,
  UNCHANGED,
} from "./routing/reads.ts";
import type { Errands } from "./routing/errands.ts";
import type { HeldReads } from "./routing/read_many.ts";
import type { ChangesAnswer, Failure, WriteAnswer } from "./api_types.ts";
import type { Overview } from "./report/overview.ts";
import type { LeaderTransfers } from "./cluster/leader_transfers.ts";
import type { MemoryNews } from "./cluster/memory_news.ts";
import type { MetaProposals } from "./routing/meta_proposals.ts";
import type { SlowRequests } from "./report/slow_requests.ts";
import type { ClusterHealth } from "./cluster/cluster_health.ts";
import { encodeEventsAnswer, readEventsRequest } from "./watch_codec.ts";
import { eventsForPeer } from "./routing/watch_source.ts";
import type { NodeParts } from "./routing/node_parts.ts";

interface PeerRequestParts extends NodeParts {
  readonly platform: Platform;
  readonly wal: Wal;
  readonly health: ClusterHealth;
  readonly transfers: LeaderTransfers;
  readonly metaProposals: MetaProposals;
  readonly overview: Overview;
  readonly slowRequests: SlowRequests;
  readonly heldReads: HeldReads;
  readonly memoryNews: MemoryNews;
  readonly errands: Errands;
}

/** One request of another node, its kind read. */
class PeerRequest {
  readonly #startedMs: number;

  constructor(
    readonly parts: PeerRequestParts,
    readonly from: NodeId,
    readonly reader: BytesReader,
    /** What is left of the client's time. */
    readonly budgetMs: number,
  ) {
    this.#startedMs = parts.platform.clock.monotonicMs();
  }

  get deadlineMs(): number {
    return this.#startedMs + this.budgetMs;
  }

  /** The replica of a data partition, if it leads. */
  ledHere(partition: PartitionId): HostedData | undefined {
    const hosted = this.parts.hosting.data(partition);
    return hosted?.replica.isLeader ? hosted : undefined;
  }

  notLeader(partition: PartitionId): Uint8Array {
    const leaderNodeId = this.parts.leaders.leaderOf(partition);
    return encodePlainAnswer({ ...NOT_LEADER, leaderNodeId });
  }

  /** Answers what only the partition's leader can read. */
  async readHere<Query, Answer>(name: string, kind: ReadKind<Query, Answer>): Promise<Uint8Array> {
    const { reader, deadlineMs } = this;
    const partition = reader.u32();
    const hosted = this.ledHere(partition);
    if (hosted === undefined) return this.notLeader(partition);
    const query = kind.readQuery(reader);
    const answer = await new Promise<Answer | Failure>((settle) =>
      kind.run(hosted.data, query, deadlineMs, settle)
    );
    this.tellIfSlow(`peer ${name}`, partition, "read");
    return kind.encodeAnswer(answer, this.parts.heldReads);
  }

  /** Call with the answer at hand. `index`: where the log has it, if it is a write that succeeded. */
  tellIfSlow(
    operation: string,
    partition: PartitionId,
    index: LogIndex | "read" | undefined,
  ): void {
    const { slowRequests, platform: { clock } } = this.parts;
    const startedMs = this.#startedMs;
    if (!slowRequests.isSlow(clock.monotonicMs() - startedMs)) return;
    slowRequests.tell({ operation, from: this.from, partition, index, startedMs });
  }
}

/**
 * What nodes ask of each other: of each kind the body, and which node answers it how. The rules for asking stand in
 * docs/internals/formats/peer-protocol.md.
 */
const PEER_REQUESTS: Readonly<
  Record<RequestKind, (request: PeerRequest) => Uint8Array | Promise<Uint8Array>>
> = {
  /** Partition u32, a log entry whose time is unset. The partition's leader proposes it. */
  [RequestKind.Write]: async (request) => {
    const { parts, reader, deadlineMs } = request;
    const partition = reader.u32();
    const hosted = request.ledHere(partition);
    if (hosted === undefined) return request.notLeader(partition);
    const envelope = reader.raw(reader.remaining);
    if (parts.wal.diskLow && !isSettling(envelope)) {
      return encodePlainAnswer(failure("disk-full", "none", "the leader's disk is almost full"));
    }
    if (!isEnvelope(envelope)) {
      return encodePlainAnswer(failure("conflict", "none", "what was forwarded is no command"));
    }
    const written = await new Promise<WriteAnswer | Failure>((settle) =>
      hosted.data.write(envelope, deadlineMs, settle)
    );
    const index = written.ok ? written.applied.appliedIndex : undefined;
    request.tellIfSlow("peer write", partition, index);
    return encodeWriteAnswer(
      !written.ok && written.code === "memory-full" && hosted.data.level === Level.First
        // The first release does not know the code.
        ? { ...written, code: "overloaded" }
        : written,
    );
  },

  /**
   * Partition u32, changes of one key each, each after its length as in a shared entry, times unset. The partition's
   * leader proposes them together. Asked for from level ClusterMarks on.
   */
  [RequestKind.Changes]: async (request) => {
    const { parts, reader, deadlineMs } = request;
    const partition = reader.u32();
    const hosted = request.ledHere(partition);
    if (hosted === undefined) return request.notLeader(partition);
    if (parts.wal.diskLow) {
      return encodePlainAnswer(failure("disk-full", "none", "the leader's disk is almost full"));
    }
    // Copied: they are stamped in place, and may outlive the frame.
    const changes = reader.raw(reader.remaining).slice();
    const count = countChanges(changes);
    if (count === undefined) {
      return encodePlainAnswer(failure("conflict", "none", "what was forwarded are no changes"));
    }
    const written = await new Promise<ChangesAnswer | Failure>((settle) =>
      hosted.data.writeMany(changes, count, deadlineMs, settle)
    );
    request.tellIfSlow("peer writes", partition, undefined);
    return encodeChangesAnswer(written);
  },

  /** Partition u32, key. The partition's leader reads it after a ReadIndex round. */
  [RequestKind.Read]: (request) => request.readHere("read", RECORD),

  /** As page_codec.ts has it. The partition's leader reads the page after a ReadIndex round. */
  [RequestKind.Page]: (request) => request.readHere("page", PAGE),

  /** As page_codec.ts has it. Any node reads those of the partitions that it leads, each after a ReadIndex round. */
  [RequestKind.JointPage]: async (request) => {
    const { parts, reader, deadlineMs } = request;
    const { partitions, query } = readJointRequest(reader);
    const page = await readHere((id) => parts.hosting.data(id), partitions, query, deadlineMs);
    request.tellIfSlow("peer pages", partitions[0], "read");
    return page === undefined ? encodePlainAnswer(NOT_LEADER) : encodeJointAnswer(page);
  },

  /** As read_many_codec.ts has it. The partition's leader reads all of it at one index, and answers a first piece. */
  [RequestKind.Together]: (request) => request.readHere("read together", TOGETHER),

  /** Which read f64, items that have come u32. The node that answered the first piece sends the next one. */
  [RequestKind.TogetherNext]: ({ parts, reader }) =>
    parts.heldReads.next(reader.integer(), reader.u32()),

  /** As read_many_codec.ts has it. The partition's leader tells whether keys hold what they held at an earlier index. */
  [RequestKind.Unchanged]: (request) => request.readHere("look at what was read", UNCHANGED),

  /** As watch_codec.ts has it. Any replica answers, and waits for a first event as long as it is asked to. */
  [RequestKind.Events]: async ({ parts, reader, budgetMs }) => {
    const hosted = parts.hosting.data(reader.u32());
    if (hosted === undefined) return encodePlainAnswer(NOT_LEADER);
    const { waitMs, ...query } = readEventsRequest(reader);
    const { clock } = parts.platform;
    return encodeEventsAnswer(
      await eventsForPeer(hosted, query, Math.min(waitMs, budgetMs), clock),
    );
  },

  /** Partition u32, an ItemsQuery as JSON. The partition's leader reads it after a ReadIndex round. */
  [RequestKind.Items]: (request) => request.readHere("items", ITEMS),

  /** Partition u32, a MomentLook as JSON. The partition's leader holds up writes, or tells whether any has come since. */
  [RequestKind.Moment]: (request) => request.readHere("look for a moment", MOMENT),

  /** A snapshot's name. Any member unpins its views of that snapshot. */
  [RequestKind.ReleaseMoment]: ({ parts, reader }) => {
    parts.hosting.moments.release(reader.latin1(reader.remaining));
    return encodePlainAnswer({ ok: true });
  },

  /** Partition u32, a request of one door to another. That of the partition's leader does it. */
  [RequestKind.Errand]: async (request) => {
    const partition = request.reader.u32();
    if (request.ledHere(partition) === undefined) return request.notLeader(partition);
    const answer = await request.parts.errands.receive(request.reader);
    request.tellIfSlow("peer errand", partition, undefined);
    return answer;
  },

  /** A meta command. The meta group's leader proposes it. */
  [RequestKind.Meta]: async ({ parts, reader, budgetMs }) =>
    encodePlainAnswer(
      await parts.metaProposals.proposeHere(reader.raw(reader.remaining), budgetMs),
    ),

  /** Partition u32, replicaId f64. The partition's leader sends that replica its newest snapshot. */
  [RequestKind.SnapshotWanted]: ({ parts, reader }) => {
    const hosted = parts.hosting.get(reader.u32());
    if (hosted !== undefined && hosted.kind !== "damaged") {
      hosted.replica.sendLatestSnapshot(reader.integer());
    }
    return encodePlainAnswer({ ok: true });
  },

  /** Partition u32, replicaId f64. A node of the meta group learns that this replica of the asker is damaged. */
  [RequestKind.Suspect]: ({ parts, reader }) => {
    parts.health.reportDamaged(reader.u32(), reader.integer());
    return encodePlainAnswer({ ok: true });
  },

  /** Partition u32, nodeId. The partition's leader hands over to that node's replica. */
  [RequestKind.Transfer]: ({ parts, reader }) => {
    const partition = reader.u32();
    const to = reader.latin1(reader.remaining);
    return encodePlainAnswer(parts.transfers.transferHere(partition, to));
  },

  /** Nothing. Any member names the data partitions that it leads. */
  [RequestKind.Leads]: ({ parts }) => encodePlainAnswer(surveyAnswer(parts.hosting, parts.wal)),

  /**
   * Boots f64, position f64. Any member answers its report, with what its journal has after the position, if it is
   * still in that life; else with all of it.
   */
  [RequestKind.Report]: ({ parts, reader }) =>
    encodePlainAnswer(parts.overview.reportFor(reader.f64(), reader.f64())),

  /** u8, a `MemoryNeed`. Any member learns how the asker's memory is. */
  [RequestKind.Memory]: ({ parts, from, reader }) => {
    parts.memoryNews.heard(from, reader.u8());
    return encodePlainAnswer({ ok: true });
  },
};

/** Runs one request; `budgetMs` is what is left of the client's time. Never rejects. */
export async function answerRequest(
  parts: PeerRequestParts,
  from: NodeId,
  body: Uint8Array,
  budgetMs: number,
): Promise<Uint8Array> {
  try {
    const { kind, reader } = openRequest(body);
    if (!parts.hosting.isLoaded) return encodePlainAnswer(NOT_LEADER);
    return await PEER_REQUESTS[kind](new PeerRequest(parts, from, reader, budgetMs));
  } catch (cause) {
    // What can't be read is the peer's fault, or its version's.
    const level = cause instanceof CodecError ? "warn" : "error";
    parts.platform.log.log(level, "peer request failed", { from, error: String(cause) });
    return encodePlainAnswer(failure("internal", "unknown", "the peer failed to handle it"));
  }
}

/** How many changes there are; undefined if something else is among them. */
function countChanges(bytes: Uint8Array): number | undefined {
  let count = 0;
  for (let at = 0; at < bytes.length; count++) {
    const start = at + 4;
    if (start > bytes.length) return undefined;
    at = start + new DataView(bytes.buffer, bytes.byteOffset + at, 4).getUint32(0);
    if (at > bytes.length) return undefined;
    const envelope = bytes.subarray(start, at);
    if (!isEnvelope(envelope) || !mayShare(envelope)) return undefined;
  }
  return count > 0 ? count : undefined;
}

/** Once in the log, what is none would end every replica that applies it, again at each start. */
function isEnvelope(bytes: Uint8Array): boolean {
  try {
    decodeEnvelope(bytes);
    return true;
  } catch (cause) {
    if (cause instanceof CodecError) return false;
    throw cause;
  }
}
