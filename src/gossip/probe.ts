// State of one SWIM probe: a direct ping followed by indirect pings through other members (SWIM
// §3.1). It tracks deadlines and nack counts, which `gossip.ts` interprets.

import type { NodeId } from "../base/ids.ts";

export class Probe {
  readonly target: NodeId;
  readonly sequence: number;
  readonly #indirectAtMs: number;
  readonly #endAtMs: number;
  #requested = false;
  #helperCount = 0;
  #nackCount = 0;

  constructor(target: NodeId, sequence: number, indirectAtMs: number, endAtMs: number) {
    this.target = target;
    this.sequence = sequence;
    this.#indirectAtMs = indirectAtMs;
    this.#endAtMs = endAtMs;
  }

  /** Number of members that were sent an indirect ping request. */
  get helperCount(): number {
    return this.#helperCount;
  }

  /** Number of those members that replied with a nack. */
  get nackCount(): number {
    return this.#nackCount;
  }

  isIndirectDue(nowMs: number): boolean {
    return !this.#requested && nowMs >= this.#indirectAtMs;
  }

  recordIndirectPings(count: number): void {
    this.#requested = true;
    this.#helperCount = count;
  }

  recordNack(): void {
    this.#nackCount = Math.min(this.#nackCount + 1, this.#helperCount);
  }

  isExpired(nowMs: number): boolean {
    return nowMs >= this.#endAtMs;
  }
}
