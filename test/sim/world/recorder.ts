// Records the data for a run's message sequence diagram: messages with their send and delivery
// times, elections, restarts and faults. Recording does not affect the run.

import { GOSSIP_DATAGRAM } from "../../../src/gossip/mod.ts";
import { FRAME_HEADER_BYTES, FrameType } from "../../../src/transport/frame.ts";
import { readRaftFrame } from "../../../src/transport/raft_codec.ts";
import { type Message, MessageType } from "../../../src/raft/mod.ts";
import type { DiagramMark, DiagramMessage } from "../../../chaos/report/diagram.ts";
import type { Scheduler } from "./clock.ts";
import type { Sent } from "./connection.ts";
import type { DirectedLink } from "./link.ts";
import type { SimNode } from "./sim_node.ts";

/** Message kinds and their colours in the diagram. */
export const MESSAGE_COLOURS = {
  vote: "#c2410c",
  append: "#1d4ed8",
  response: "#60a5fa",
  heartbeat: "#cbd5e1",
  snapshot: "#7c3aed",
  request: "#15803d",
} as const;
export type MessageKind = keyof typeof MESSAGE_COLOURS;

type RecordedMessage = Sent & DiagramMessage & { readonly kind: MessageKind };

/** Number of recent messages to keep. The list is trimmed when it reaches twice this size. */
const MESSAGES_MAX = 4000;

export class Recorder {
  readonly #scheduler: Scheduler;
  #messages: RecordedMessage[] = [];
  readonly #marks: DiagramMark[] = [];
  /** Last term in which a node was seen as leader, keyed by node and partition. */
  readonly #led = new Map<string, number>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  get messages(): readonly RecordedMessage[] {
    return this.#messages;
  }

  get marks(): readonly DiagramMark[] {
    return this.#marks;
  }

  mark(kind: DiagramMark["kind"], node: string | undefined, label: string): void {
    this.#marks.push({ atMs: this.#scheduler.nowMs, node, kind, label });
  }

  /** Records new leaders. Must be called after each event. */
  recordLeaders(nodes: readonly SimNode[]): void {
    for (const { name, process } of nodes) {
      for (const hosted of process?.running?.node.hosting?.all() ?? []) {
        if (hosted.kind === "damaged" || !hosted.replica.isLeader) continue;
        const key = `${name}/${hosted.partition}`;
        if (this.#led.get(key) === hosted.replica.term) continue;
        this.#led.set(key, hosted.replica.term);
        this.mark("leader", name, `leads p${hosted.partition} in term ${hosted.replica.term}`);
      }
    }
  }

  /** Records complete frames sent by a link's dialler (`forward`) or by its acceptor. */
  sent(link: DirectedLink, forward: boolean, bytes: Uint8Array): Sent | undefined {
    const described = describeFrames(bytes);
    if (described === undefined) return undefined;
    const message: RecordedMessage = {
      from: forward ? link.from : link.to,
      to: forward ? link.to : link.from,
      sentMs: this.#scheduler.nowMs,
      deliveredMs: undefined,
      ...described,
    };
    this.#messages.push(message);
    if (this.#messages.length > 2 * MESSAGES_MAX) {
      this.#messages = this.#messages.slice(-MESSAGES_MAX);
    }
    return message;
  }
}

/**
 * Labels the frames in `bytes` and picks the most significant kind. Returns undefined for
 * keepalives.
 */
function describeFrames(bytes: Uint8Array): { kind: MessageKind; label: string } | undefined {
  const labels: string[] = [];
  let kind: MessageKind = "heartbeat";
  const raise = (other: MessageKind) => {
    if (RANK.indexOf(other) > RANK.indexOf(kind)) kind = other;
  };
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at + FRAME_HEADER_BYTES <= bytes.length;) {
    const end = at + FRAME_HEADER_BYTES + view.getUint32(at);
    const type = view.getUint8(at + 4);
    if (type === FrameType.Raft) {
      const frame = readRaftFrame(bytes.slice(at + FRAME_HEADER_BYTES, end), true);
      for (const { group, message } of frame.messages) {
        labels.push(`p${group} ${formatMessage(message)}`);
        raise(kindOf(message));
      }
    } else if (type === FrameType.Request || type === FrameType.Response) {
      labels.push(type === FrameType.Request ? "request" : "response");
      raise("request");
    } else if (type === FrameType.Datagram) {
      if (view.getUint8(at + FRAME_HEADER_BYTES) === GOSSIP_DATAGRAM) labels.push("gossip");
      else {
        labels.push("snapshot chunk");
        raise("snapshot");
      }
    }
    at = end;
  }
  return labels.length === 0 ? undefined : { kind, label: labels.join(", ") };
}

/** Message kinds, from least to most significant. */
const RANK: readonly MessageKind[] = [
  "heartbeat",
  "request",
  "response",
  "append",
  "snapshot",
  "vote",
];

function kindOf({ type, entries }: Message): MessageKind {
  switch (type) {
    case MessageType.Vote:
    case MessageType.PreVote:
    case MessageType.VoteResponse:
    case MessageType.PreVoteResponse:
    case MessageType.TimeoutNow:
      return "vote";
    case MessageType.Snapshot:
      return "snapshot";
    case MessageType.Append:
      return entries.length > 0 ? "append" : "heartbeat";
    case MessageType.AppendResponse:
      return "response";
    default:
      return "heartbeat";
  }
}

function formatMessage(message: Message): string {
  const { type, term, index, entries, reject, commit } = message;
  const parts = [`${MessageType[type]} t${term}`];
  if (index > 0) parts.push(`i${index}`);
  if (entries.length > 0) parts.push(`+${entries.length}`);
  if (type === MessageType.Append) parts.push(`c${commit}`);
  if (reject) parts.push("rejected");
  return parts.join(" ");
}
