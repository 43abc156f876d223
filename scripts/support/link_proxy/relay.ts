// One proxied TCP connection: two sockets and a `DelayQueue` for each direction, which applies the
// link's fault. Between sites, the bytes pass a `DistantStream` first. End of stream is forwarded
// in order with the data. Neither a close nor a reset is forwarded during a blackhole.

import { connect, type Socket } from "node:net";
import { DelayQueue, type Direction, isBlackhole, type LaneHost } from "./delay_queue.ts";
import { DistantStream, type LinkPaths, type Receiver } from "./distance.ts";

/** The interface of a link, as seen by its relays. */
export interface RelayLink
  extends Pick<LaneHost, "effect" | "counters" | "late" | "framed" | "random"> {
  /** Undefined if both ends are at one site. */
  readonly paths: LinkPaths | undefined;
  /** Inspects data from the dialler, and moves the relay to the link that the data identifies. */
  readonly recognise?: (relay: Relay, chunk: Uint8Array) => void;
  /** Called when the relay has closed. */
  closed(relay: Relay): void;
}

export class Relay implements LaneHost {
  #link: RelayLink;
  readonly #near: Socket;
  readonly #far: Socket;
  readonly #lanes: DelayQueue[] = [];
  readonly #distantStreams: DistantStream[] = [];
  #tainted = false;
  #closed = false;

  /** Takes the accepted socket `near` and connects to `target` immediately. */
  constructor(
    link: RelayLink,
    near: Socket,
    target: { readonly host: string; readonly port: number },
  ) {
    this.#link = link;
    this.#near = near;
    this.#far = connect({ ...target, allowHalfOpen: true });
    near.setNoDelay(true);
    this.#far.setNoDelay(true);
    this.#join("forward", near, this.#far);
    this.#join("backward", this.#far, near);
  }

  get effect() {
    return this.#link.effect;
  }

  get counters() {
    return this.#link.counters;
  }

  get late() {
    return this.#link.late;
  }

  get framed(): boolean {
    return this.#link.framed;
  }

  get random() {
    return this.#link.random;
  }

  /** True if bytes were dropped, so that the connection must be reset when the link heals. */
  get tainted(): boolean {
    return this.#tainted;
  }

  taint(): void {
    this.#tainted = true;
  }

  /** Reassigns the relay to `link`. */
  moveTo(link: RelayLink): void {
    this.#link = link;
  }

  fail(): void {
    this.reset();
  }

  /** Flushes both lanes. Called when the link's effect changes. */
  release(): void {
    for (const lane of this.#lanes) lane.release();
  }

  /** Closes both sockets with a TCP reset. */
  reset(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const stage of [...this.#distantStreams, ...this.#lanes]) stage.close();
    this.#near.resetAndDestroy();
    this.#far.resetAndDestroy();
    this.#link.closed(this);
  }

  #join(direction: Direction, from: Socket, to: Socket): void {
    const faulty: Receiver = {
      take: (chunk) => {
        if (from === this.#near) this.#link.recognise?.(this, chunk);
        else this.#maybeLoseReply();
        if (!this.#closed) lane.take(chunk);
      },
      end: () => lane.end(),
    };
    const path = this.#link.paths?.[direction];
    const distant = path && new DistantStream(path, from, faulty);
    const lane = new DelayQueue(this, direction, distant ?? from, to);
    this.#lanes.push(lane);
    if (distant !== undefined) this.#distantStreams.push(distant);
    const first = distant ?? faulty;
    from.on("data", (chunk: Uint8Array) => first.take(chunk));
    from.on("end", () => first.end());
    // A `close` event always follows an error.
    from.on("error", () => {});
    from.on("close", (failed: boolean) => {
      // A reset crosses the distance too.
      if (failed && path !== undefined) setTimeout(() => this.#socketClosed(true), path.delayMs);
      else this.#socketClosed(failed);
    });
  }

  #maybeLoseReply(): void {
    const { effect, random, counters } = this.#link;
    if (effect?.kind !== "flaky" || effect.replyLoss === undefined) return;
    if (this.#closed || random() >= effect.replyLoss) return;
    counters.resets++;
    this.reset();
  }

  #socketClosed(failed: boolean): void {
    if (this.#closed) return;
    if (this.#silent) this.#tainted = true;
    else if (failed) this.reset();
    else if (this.#near.destroyed && this.#far.destroyed) {
      this.#closed = true;
      this.#link.closed(this);
    }
  }

  /** True if a close on one side must currently be hidden from the other side. */
  get #silent(): boolean {
    const { effect } = this.#link;
    return effect?.kind === "hold" || isBlackhole(effect, "forward") ||
      isBlackhole(effect, "backward");
  }
}
