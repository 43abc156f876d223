// Rate-limited logging of rejected connections. Each host and reason code is logged as a warning at
// most once per minute, because a node with the wrong secret or a port scanner may reconnect
// frequently.

import type { Address, Clock, Log } from "../platform/ports.ts";
import type { RefusalCode } from "./handshake.ts";

const REPEATED_AFTER_MS = 60_000;
/** Maximum number of tracked host and code pairs. The oldest is evicted first. */
const REMEMBERED_MAX = 64;

interface Told {
  readonly atMs: number;
  /** Number of rejections since the last warning. */
  count: number;
}

export class RefusalLog {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #told = new Map<string, Told>();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  refused(remote: Address, code: RefusalCode, reason: string): void {
    const nowMs = this.#clock.monotonicMs();
    // The key excludes the reason text, because the remote side can control it.
    const same = `${remote.replace(/:\d+$/, "")} ${code}`;
    const told = this.#told.get(same);
    if (told !== undefined && nowMs - told.atMs < REPEATED_AFTER_MS) {
      told.count++;
      this.#log.log("debug", "peer connection refused", {
        event: "peer.connection_rejected",
        remote,
        code,
        reason,
      });
      return;
    }
    this.#told.delete(same);
    if (this.#told.size >= REMEMBERED_MAX) {
      this.#told.delete(this.#told.keys().next().value!);
    }
    this.#told.set(same, { atMs: nowMs, count: 0 });
    const repeated = told?.count ?? 0;
    const fields = { remote, code, reason, ...(repeated === 0 ? {} : { repeated }) };
    this.#log.log("warn", "peer connection refused", {
      event: "peer.connection_rejected",
      ...fields,
    });
  }
}
