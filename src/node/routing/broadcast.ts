// Messages to all nodes, at most once each: what a link does not take in time is lost. For news that is worth nothing
// later; what must arrive goes through a log. The sender learns what the nodes in reach say to its message.

import { BytesReader, BytesWriter, CodecError } from "../../base/codec.ts";
import type { NodeId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { BROADCAST_IN_FLIGHT_BYTES_MAX, BROADCAST_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { decodePlainAnswer, encodePlainAnswer, readable } from "../forward.ts";
import type { WireBroadcastResponse } from "../wire_types.ts";
import type { NodeParts } from "./node_parts.ts";

const BUDGET_MS = 5_000;
/** A node that hangs does not hold up those who ask all. */
const ASK_MS = 300;
/**
 * How a request with messages begins; each stands after its length u32. The kinds of forward.ts, which ask for
 * something, are lower.
 */
const MESSAGES = 0x80;

/** Whether another node's request brings messages for {@linkcode Broadcast.receive}. */
export function bringsMessages(request: Uint8Array): boolean {
  return request[0] === MESSAGES;
}

/** Takes a message of another node; the sender is told what it returns, which JSON has to be able to carry. */
export type BroadcastListener = (message: Uint8Array) => unknown;

type Asker = (replies: readonly unknown[]) => void;

export class Broadcast {
  readonly #parts: NodeParts;
  #listener: BroadcastListener = () => null;
  /** Sent in this turn of the event loop, each after its length, and who asks. */
  #waiting: { readonly bytes: BytesWriter; readonly askers: Asker[] } | undefined;
  /** By peer: bytes that it has not answered yet. */
  readonly #inFlight = new Map<NodeId, number>();

  constructor(parts: NodeParts) {
    this.#parts = parts;
  }

  /** Calls `listener`, and no earlier one, with every message that another node sends. */
  listen(listener: BroadcastListener): void {
    this.#listener = listener;
  }

  /**
   * Sends a message to all other nodes; messages of one node arrive in their order. Resolves with what the nodes in
   * reach say to it, as far as they do so soon.
   */
  ask(message: Uint8Array): Promise<readonly unknown[]> {
    return new Promise((resolve) => this.#add(message, resolve));
  }

  #add(message: Uint8Array, asker: Asker): void {
    if (this.#parts.topology.map.members.length < 2) return asker([]);
    if (this.#waiting === undefined) {
      this.#waiting = { bytes: new BytesWriter(message.length + 64).u8(MESSAGES), askers: [] };
      this.#parts.clock.defer(() => this.#flush());
    }
    const { bytes, askers } = this.#waiting;
    bytes.u32(message.length).raw(message);
    askers.push(asker);
    if (bytes.length >= BROADCAST_SIZE_BYTES_MAX) this.#flush();
  }

  #flush(): void {
    if (this.#waiting === undefined) return;
    const { bytes, askers } = this.#waiting;
    this.#waiting = undefined;
    const request = bytes.take();
    const { nodeId, topology, transport } = this.#parts;
    const answers: Promise<readonly unknown[]>[] = [];
    for (const { nodeId: other } of topology.map.members) {
      // Older nodes would not know what is meant.
      const understands = (transport.versionOf(other) ?? 0) >= Level.ClusterMarks;
      if (other !== nodeId && understands && transport.isUp(other)) {
        answers.push(this.#sendTo(other, request));
      }
    }
    this.#gather(askers, answers);
  }

  /** Tells each asker what has been said to its message. */
  #gather(askers: readonly Asker[], answers: readonly Promise<readonly unknown[]>[]): void {
    const replies = askers.map((): unknown[] => []);
    let open = answers.length;
    const end = () => {
      timer.cancel();
      askers.forEach((asker, i) => asker(replies[i]));
    };
    const timer = this.#parts.clock.setTimer(ASK_MS, () => {
      open = 0;
      end();
    });
    if (open === 0) return end();
    for (const answer of answers) {
      answer.then((said) => {
        if (open === 0) return;
        replies.forEach((own, i) => said[i] != null && own.push(said[i]));
        if (--open === 0) end();
      });
    }
  }

  /** What the node says to each message; nothing of one that does not say. */
  async #sendTo(to: NodeId, body: Uint8Array): Promise<readonly unknown[]> {
    const before = this.#inFlight.get(to) ?? 0;
    // A peer that does not keep up must not hold up requests on the same link.
    if (before > 0 && before + body.length > BROADCAST_IN_FLIGHT_BYTES_MAX) return [];
    this.#inFlight.set(to, before + body.length);
    const result = await this.#parts.transport.request(to, body, BUDGET_MS);
    this.#inFlight.set(to, (this.#inFlight.get(to) ?? 0) - body.length);
    if (result.kind !== "answered") return [];
    const answer = readable(decodePlainAnswer, result.body) as { replies?: unknown } | undefined;
    return Array.isArray(answer?.replies) ? answer.replies : [];
  }

  /** Takes what another node has sent, and answers it. What can't be read is lost like any other message. */
  receive(request: Uint8Array): Uint8Array {
    const reader = new BytesReader(request);
    const replies: unknown[] = [];
    try {
      reader.u8();
      while (reader.remaining > 0) {
        replies.push(this.#listener(reader.raw(reader.u32())) ?? null);
      }
    } catch (cause) {
      if (!(cause instanceof CodecError)) throw cause;
    }
    return encodePlainAnswer({ ok: true, replies } satisfies WireBroadcastResponse);
  }
}
