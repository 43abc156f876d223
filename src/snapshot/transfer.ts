// Snapshot transfer protocol: a resumable go-back-N sliding window, implemented as pure state
// machines. Pieces consist of complete frames, and acknowledgements are cumulative.
//
//   sender                                      receiver
//   offer {transfer, metadata, size, context} ->
//                                            <- accept {transfer, offset}   offset to resume from
//   piece {transfer, offset, bytes, last}    ->                             limited by the window
//                                            <- accept {transfer, offset}   duplicated after a gap
//   piece with the file's footer (last)      ->
//                                            <- done {transfer}             installed and durable
//                                            <- refuse {transfer, reason}   possible at any time

import type { SnapshotMetadata } from "./types.ts";

export interface Offer {
  readonly kind: "offer";
  /** Transfer ID, unique for each pair of nodes. */
  readonly transfer: number;
  readonly metadata: SnapshotMetadata;
  readonly sizeBytes: number;
  /** Opaque data from the sending replica, delivered to the receiving replica on installation. */
  readonly context: Uint8Array;
}

export interface Piece {
  readonly kind: "piece";
  readonly transfer: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
  readonly last: boolean;
}

/** Cumulative acknowledgement: the receiver has all bytes before `offset`. */
interface Accept {
  readonly kind: "accept";
  readonly transfer: number;
  readonly offset: number;
}

interface Done {
  readonly kind: "done";
  readonly transfer: number;
}

export interface Reject {
  readonly kind: "refuse";
  readonly transfer: number;
  readonly reason: "busy" | "no-space" | "damaged" | "not-wanted";
}

export type ToReceiver = Offer | Piece;
export type ToSender = Accept | Done | Reject;
export type TransferMessage = ToReceiver | ToSender;

/** The sender's next action. */
type SendStep =
  /** Send the piece at `offset` and then call `sent`. */
  | { readonly kind: "send"; readonly offset: number }
  /** Wait until `untilMs` on the caller's clock, because of the rate limit. */
  | { readonly kind: "pause"; readonly untilMs: number }
  /** Wait for a reply. */
  | { readonly kind: "wait" }
  | { readonly kind: "ended"; readonly delivered: boolean; readonly reason: string };

export interface SendLimits {
  /** Maximum number of unacknowledged bytes. */
  readonly windowBytes: number;
  readonly bytesPerSecondMax: number;
  /** Time without a reply after which the transfer fails. */
  readonly replyTimeoutMs: number;
}

/** Sender's state machine for one transfer. The caller supplies the time. */
export class SendState {
  readonly transfer: number;
  readonly #limits: SendLimits;
  /** Next offset to send, or undefined until the receiver accepts the offer. */
  #next: number | undefined;
  #acknowledged = 0;
  #sentLast = false;
  #ended: { readonly delivered: boolean; readonly reason: string } | undefined;
  #lastReplyMs: number;
  /** Earliest time at which the rate limit allows the next piece. */
  #budgetMs: number;

  constructor(transfer: number, limits: SendLimits, nowMs: number) {
    this.transfer = transfer;
    this.#limits = limits;
    this.#lastReplyMs = nowMs;
    this.#budgetMs = nowMs;
  }

  /** Whether the receiver has accepted the offer. */
  get accepted(): boolean {
    return this.#next !== undefined;
  }

  get isEnded(): boolean {
    return this.#ended !== undefined;
  }

  get replyDueMs(): number {
    return this.#lastReplyMs + this.#limits.replyTimeoutMs;
  }

  onReply(reply: ToSender, nowMs: number): void {
    if (reply.transfer !== this.transfer || this.#ended !== undefined) return;
    this.#lastReplyMs = nowMs;
    switch (reply.kind) {
      case "done":
        this.#ended = { delivered: true, reason: "installed" };
        return;
      case "refuse":
        this.#ended = { delivered: false, reason: `rejected: ${reply.reason}` };
        return;
      case "accept":
        if (this.#next === undefined) this.#next = reply.offset;
        // A duplicate acknowledgement means that a piece was lost, so resend from that offset.
        else if (reply.offset === this.#acknowledged && this.#next > reply.offset) {
          this.#next = reply.offset;
          this.#sentLast = false;
        }
        this.#acknowledged = reply.offset;
    }
  }

  step(nowMs: number): SendStep {
    if (this.#ended !== undefined) return { kind: "ended", ...this.#ended };
    if (nowMs >= this.replyDueMs) {
      this.#ended = { delivered: false, reason: "no reply" };
      return { kind: "ended", ...this.#ended };
    }
    if (this.#next === undefined || this.#sentLast) return { kind: "wait" };
    if (this.#next - this.#acknowledged >= this.#limits.windowBytes) return { kind: "wait" };
    if (nowMs < this.#budgetMs) return { kind: "pause", untilMs: this.#budgetMs };
    return { kind: "send", offset: this.#next };
  }

  /** Records that the piece at `offset` was passed to the link. */
  sent(offset: number, lengthBytes: number, last: boolean, nowMs: number): void {
    if (offset !== this.#next) return; // the transfer was rewound during the read
    // The receiver owed no reply while the sender was producing this piece.
    if (offset === this.#acknowledged) this.#lastReplyMs = nowMs;
    this.#next = offset + lengthBytes;
    this.#sentLast = last;
    const costMs = 1000 * lengthBytes / this.#limits.bytesPerSecondMax;
    this.#budgetMs = Math.max(this.#budgetMs, nowMs - costMs) + costMs;
  }

  fail(reason: string): void {
    this.#ended ??= { delivered: false, reason };
  }
}

/** Receiver's state machine, which tracks the next expected offset and reports gaps. */
export class ReceiveState {
  readonly transfer: number;
  #expected: number;
  /**
   * Whether the current gap was reported. It is reported only once, so the sender times out if that
   * reply is lost.
   */
  #gapReported = false;

  constructor(transfer: number, expected: number) {
    this.transfer = transfer;
    this.#expected = expected;
  }

  /** Next expected offset. All earlier bytes have been received. */
  get expected(): number {
    return this.#expected;
  }

  /**
   * Classifies a piece. For "take", store it and call `advance`. For "drop", ignore it. For
   * "reply", ignore it and send `accept()` to report the gap.
   */
  classify(piece: Piece): "take" | "drop" | "reply" {
    if (piece.transfer !== this.transfer || piece.offset < this.#expected) return "drop";
    if (piece.offset === this.#expected) return "take";
    if (this.#gapReported) return "drop";
    this.#gapReported = true;
    return "reply";
  }

  advance(lengthBytes: number): void {
    this.#expected += lengthBytes;
    this.#gapReported = false;
  }

  accept(): Accept {
    return { kind: "accept", transfer: this.transfer, offset: this.#expected };
  }
}
