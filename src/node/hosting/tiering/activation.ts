// Tracks whether tiering is in effect. The flag alone is not enough: values stay in memory until
// the cluster's feature level allows the formats, and the node reports that wait in its log.

import { Level } from "../../../base/levels.ts";
import type { Clock, Log } from "../../../platform/ports.ts";

/** `waiting` means that tiering is configured, but the feature level is too low. */
export type TieringState = "off" | "waiting" | "on";

/** Time for which the level must be too low. A starting node replays the map's earlier levels. */
const WARNING_DELAY_MS = 5_000;

export class Activation {
  #state: TieringState;
  readonly #clock: Clock;
  readonly #log: Log;
  #waitingSinceMs: number | undefined;
  #hasWarned = false;

  constructor(clock: Clock, log: Log, isConfigured: boolean) {
    this.#clock = clock;
    this.#log = log;
    this.#state = isConfigured ? "waiting" : "off";
  }

  get state(): TieringState {
    return this.#state;
  }

  /** Records the cluster's feature level. Call on every tick on which the level is known. */
  observeLevel(level: number): void {
    if (this.#state !== "waiting") return;
    if (level >= Level.Tiering) {
      this.#state = "on";
      return this.#log.log("info", "tiering is on", { event: "tiering.on" });
    }
    const nowMs = this.#clock.monotonicMs();
    this.#waitingSinceMs ??= nowMs;
    if (this.#hasWarned || nowMs - this.#waitingSinceMs < WARNING_DELAY_MS) return;
    this.#hasWarned = true;
    this.#log.log("warn", "all values stay in memory: the feature level is too low for --tiering", {
      event: "tiering.level_too_low",
      featureLevel: level,
      neededLevel: Level.Tiering,
      remedy: "upgrade all nodes, then wait for the level to rise or run `kv level raise`",
    });
  }
}
