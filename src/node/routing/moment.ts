// Finds a moment of all data partitions (RULES 108). The first look brings each to a standstill, the second asks whether
// it still is at the same index. If all are, all were there together when the first looks had ended. Owns which looks
// prove that, and how often it is tried.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { STANDSTILL_MS_MAX } from "../../base/limits.ts";
import type { Clock, Random } from "../../platform/ports.ts";
import { aboveLevel, failure } from "../failure.ts";
import { formatMomentName } from "../moment_name.ts";
import type {
  Failure,
  MomentAnswer,
  MomentLook,
  MomentView,
  RequestOptions,
} from "../api_types.ts";
import type { KvService } from "../kv_service.ts";
import { MOMENT } from "./reads.ts";
import type { Router } from "./router.ts";

export interface MomentParts {
  readonly clock: Pick<Clock, "monotonicMs" | "setTimer">;
  readonly random: Pick<Random, "float">;
  readonly nodeId: NodeId;
  readonly bootNonce: number;
  readonly service: Pick<KvService, "levelOf" | "releaseMoment">;
  readonly router: Pick<Router, "read">;
}

/** Longest that the first try holds up writes; it doubles up to STANDSTILL_MS_MAX: slow disks need more. */
const HOLD_MS = 100;
/** Writes go on for at least this long between two tries; up to twice that, so that two who try do not meet again. */
const PAUSE_MS = 100;

export class Moments {
  readonly #parts: MomentParts;
  #last = 0;

  constructor(parts: MomentParts) {
    this.#parts = parts;
  }

  /** Tries until it succeeds or the time is over. Never rejects. */
  async find(
    partitions: readonly PartitionId[],
    keeps: boolean,
    { timeoutMs }: RequestOptions,
    owner?: string,
  ): Promise<MomentAnswer | Failure> {
    const { clock, nodeId, bootNonce, random, service } = this.#parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const level = Math.min(...partitions.map((partition) => service.levelOf(partition)));
    if (level < Level.Moments) return aboveLevel(Level.Moments, level);
    for (let holdMs = HOLD_MS;; holdMs = Math.min(2 * holdMs, STANDSTILL_MS_MAX)) {
      const id = formatMomentName(`${nodeId}-${bootNonce}-${++this.#last}`, owner);
      const found = await this.#try(partitions, { id, holdMs, keeps }, deadlineMs);
      // Some leaders may have taken views for an attempt that failed elsewhere.
      if (!found.ok && keeps) service.releaseMoment(id);
      if (found.ok || found.code !== "busy") return found;
      const pauseMs = PAUSE_MS * (1 + random.float());
      if (clock.monotonicMs() + pauseMs >= deadlineMs) {
        return failure("unavailable", "none", found.detail);
      }
      await new Promise<void>((resolve) => clock.setTimer(pauseMs, resolve));
    }
  }

  /** `busy` if another try may succeed. */
  async #try(
    partitions: readonly PartitionId[],
    look: MomentLook,
    deadlineMs: number,
  ): Promise<MomentAnswer | Failure> {
    const first = await this.#lookAt(partitions, () => look, deadlineMs);
    if (!Array.isArray(first)) return first;
    // Also where no moment can come of it: it lets writes go on.
    const second = await this.#lookAt(
      partitions,
      (i) => ({ ...look, since: first[i].appliedIndex }),
      deadlineMs,
    );
    if (!Array.isArray(second)) return second;
    const restless = partitions.filter((_, i) => !first[i].isStill || !second[i].isStill);
    if (restless.length === 0) {
      const views = new Map(partitions.map((one, i) => [one, first[i]]));
      return { ok: true, id: look.id, partitions: views };
    }
    const detail = "no moment of all partitions was found: writes or transactions were under way " +
      `all the time in partition ${restless.slice(0, 5).join(", ")}`;
    return failure("busy", "none", detail);
  }

  /** At all partitions at once; the first failure if there is one. */
  async #lookAt(
    partitions: readonly PartitionId[],
    lookAt: (place: number) => MomentLook,
    deadlineMs: number,
  ): Promise<MomentView[] | Failure> {
    const { clock, router } = this.#parts;
    const timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    const views = await Promise.all(
      partitions.map((partition, i) =>
        router.read(MOMENT, partition, lookAt(i), { forward: "forward", timeoutMs })
      ),
    );
    return views.find((view) => !view.ok) ?? views as MomentView[];
  }
}
