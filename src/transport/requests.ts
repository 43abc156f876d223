// Client side of request forwarding, and the request and response encodings.
//
// It tracks whether any byte of a request may have been written. A request that may have reached
// the peer is never reported as not sent (invariant: 503-means-not-applied).

import { utf8Bytes, utf8TextOrUndefined } from "../base/bytes.ts";
import { BytesReader, Slab } from "../base/codec.ts";
import { FrameType } from "./frame.ts";
import type { FrameWriter } from "./frame_writer.ts";
import { readTime } from "./payload.ts";
import type { Batch } from "./send_queue.ts";

/** Outcome of a forwarded request. */
export type CallResult =
  | { readonly kind: "responded"; readonly body: Uint8Array }
  /** Definitely not executed: no byte left this node, or the peer rejected it before starting. */
  | { readonly kind: "not-sent"; readonly reason: string }
  /** Possibly executed, either already or in the future. */
  | { readonly kind: "unknown"; readonly reason: string };

/** Status byte of a response. The numbers are part of the protocol. */
export const ResponseStatus = {
  /** Success. The body is the handler's result. */
  Ok: 0,
  /** The handler failed and may have had an effect. The body is an error message. */
  Failed: 1,
  /** The request was not started. The body is an error message. */
  Refused: 2,
} as const;

/** Size of a request header: f64 sequence, f64 budget and f64 sender's monotonic time. */
export const REQUEST_FIXED_BYTES = 24;
/** Size of a response header: f64 sequence and u8 status. */
export const RESPONSE_FIXED_BYTES = 9;
const REASON_LENGTH_MAX = 500;

export interface RequestFrame {
  readonly sequence: number;
  readonly budgetMs: number;
  readonly sentMonotonicMs: number;
  readonly body: Uint8Array;
}

/** Appends a request; returns the offset of its frame. */
export function writeRequest(out: FrameWriter, request: RequestFrame): number {
  const offset = out.open(FrameType.Request);
  const { sequence, budgetMs, sentMonotonicMs, body } = request;
  out.payload.f64(sequence).f64(budgetMs).f64(sentMonotonicMs).raw(body);
  out.complete();
  return offset;
}

/** Allocator for received bodies, most of which are decoded and dropped at once. */
const slab = new Slab();

/** Decodes a request. The body is copied unless the payload is `owned`. */
export function readRequest(payload: Uint8Array, owned = true): RequestFrame {
  const reader = new BytesReader(payload);
  return {
    sequence: reader.integer(),
    budgetMs: readTime(reader),
    sentMonotonicMs: readTime(reader),
    body: owned ? reader.raw(reader.remaining) : slab.copy(reader.raw(reader.remaining)),
  };
}

export function writeResponse(
  out: FrameWriter,
  sequence: number,
  status: number,
  body: Uint8Array,
): void {
  out.open(FrameType.Response);
  out.payload.f64(sequence).u8(status).raw(body);
  out.complete();
}

/** Decodes a response. The body is copied unless the payload is `owned`. */
export function readResponse(
  payload: Uint8Array,
  owned: boolean,
): { sequence: number; result: CallResult } {
  const reader = new BytesReader(payload);
  const sequence = reader.integer();
  const status = reader.u8();
  const body = reader.raw(reader.remaining);
  if (status === ResponseStatus.Ok) {
    return { sequence, result: { kind: "responded", body: owned ? body : slab.copy(body) } };
  }
  const kind = status === ResponseStatus.Refused ? "not-sent" : "unknown";
  return { sequence, result: { kind, reason: reasonText(body) } };
}

/** Encodes an error message as UTF-8, truncated to `REASON_LENGTH_MAX` characters. */
export function reasonBytes(text: string): Uint8Array {
  return utf8Bytes(text.slice(0, REASON_LENGTH_MAX));
}

export function reasonText(bytes: Uint8Array): string {
  return utf8TextOrUndefined(bytes) ?? "no reason was given";
}

interface Outstanding {
  readonly batch: Batch;
  readonly frameOffset: number;
  /** Length of its frame's payload. */
  readonly payloadBytes: number;
  readonly deadlineMs: number;
  /** Whether the request is safe to retry. If so, it fails as soon as its response may be lost. */
  readonly repeatable: boolean;
  readonly done: (result: CallResult) => void;
}

/** Requests to one peer that are waiting for a response. */
export class OutstandingRequests {
  readonly #bySequence = new Map<number, Outstanding>();

  get count(): number {
    return this.#bySequence.size;
  }

  /** Registers a queued request. Its `done` callback is called exactly once. */
  add(sequence: number, outstanding: Outstanding): void {
    this.#bySequence.set(sequence, outstanding);
  }

  /**
   * Completes a request with the peer's response. A response to an abandoned request is ignored.
   */
  complete(sequence: number, result: CallResult): void {
    const outstanding = this.#bySequence.get(sequence);
    if (outstanding === undefined) return;
    this.#bySequence.delete(sequence);
    outstanding.done(result);
  }

  /**
   * Fails expired requests, and withdraws any that are still queued so that they are never sent.
   * Returns the earliest remaining deadline, or `Infinity`.
   */
  expire(nowMs: number): number {
    let earliestMs = Infinity;
    for (const [sequence, outstanding] of this.#bySequence) {
      if (nowMs < outstanding.deadlineMs) {
        earliestMs = Math.min(earliestMs, outstanding.deadlineMs);
        continue;
      }
      this.#bySequence.delete(sequence);
      const { batch, frameOffset, payloadBytes } = outstanding;
      if (!batch.begun) batch.frames.withdraw(frameOffset, payloadBytes);
      this.#giveUp(outstanding, "no response before the deadline");
    }
    return earliestMs;
  }

  /**
   * Fails the repeatable requests that were already sent, because the inbound link that carries
   * their responses has closed.
   */
  responseLinkLost(reason: string): void {
    for (const [sequence, outstanding] of this.#bySequence) {
      if (!outstanding.repeatable || !outstanding.batch.begun) continue;
      this.#bySequence.delete(sequence);
      this.#giveUp(outstanding, reason);
    }
  }

  /** Fails all requests after the outbound link and its queue are lost. */
  linkLost(reason: string): void {
    const all = [...this.#bySequence.values()];
    this.#bySequence.clear();
    for (const outstanding of all) this.#giveUp(outstanding, reason);
  }

  #giveUp(outstanding: Outstanding, reason: string): void {
    outstanding.done({ kind: outstanding.batch.begun ? "unknown" : "not-sent", reason });
  }
}
