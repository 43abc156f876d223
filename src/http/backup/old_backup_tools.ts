// Detects a `kv backup` that predates large collections, in order to return an upgrade hint.
//
// Such a tool treats an `Items` block as corruption, disconnects and restarts the dump
// indefinitely. Its requests are identical to those of later tools that can read the block but send
// no `Pontoon-Block-Types` header, so only its behaviour identifies it. When a client starts the
// same dump twice in a short time, the node sends an empty `Items` block and pauses. If the client
// disconnects during the pause, its next attempt is rejected, once. Any other client loses only the
// pause.

import type { PartitionId } from "../../base/ids.ts";
import { OLD_BACKUP_ATTEMPTS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Probe } from "./dump_stream.ts";

export const UPGRADE_ADVICE =
  "This kv is too old to back up large Redis collections: upgrade kv to the cluster's version";

/**
 * Time for which an attempt is remembered. The tool tries every other replica between two attempts.
 */
const ATTEMPT_MS_MAX = 60_000;
/** Time allowed for the probe to reach the client and for its disconnect to be noticed. */
const PROBE_PAUSE_MS = 1000;

interface Attempt {
  readonly beganMs: number;
  hasFailedProbe: boolean;
}

export class OldBackupTools {
  readonly #clock: Clock;
  /** The last attempt of each client at each partition, oldest first. */
  readonly #attempts = new Map<string, Attempt>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records that `client` starts a dump. Returns "refuse", the probe to send, or undefined. */
  begin(client: string, partition: PartitionId): "refuse" | Probe | undefined {
    const name = `${partition} ${client}`;
    const startedMs = this.#clock.monotonicMs();
    const last = this.#attempts.get(name);
    this.#attempts.delete(name);
    const isRepeated = last !== undefined && startedMs - last.beganMs < ATTEMPT_MS_MAX;
    if (isRepeated && last.hasFailedProbe) return "refuse";
    const attempt: Attempt = { beganMs: startedMs, hasFailedProbe: false };
    this.#attempts.set(name, attempt);
    if (this.#attempts.size > OLD_BACKUP_ATTEMPTS_MAX) {
      this.#attempts.delete(this.#attempts.keys().next().value!);
    }
    if (!isRepeated) return undefined;
    return { pauseMs: PROBE_PAUSE_MS, onHangUp: () => attempt.hasFailedProbe = true };
  }
}
