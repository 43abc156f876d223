// Infers the progress of large uploads, which `fetch` does not report.
//
// A node that has a whole request responds within the request's timeout. So while a node responds
// to other requests but not to this one, the body is still on its way. The monitor probes the node
// to get such responses. A single connection can also die, so the inference holds only for as long
// as the bodies would need on a very slow link.
//
// Any address but a member's may be a load balancer, whose other nodes respond to the probes while
// the upload's node hangs. There, only a distant upload is given more time, and it leaves half of
// its call's time for a retry.

import { BATCHED_BODY_LENGTH_MAX } from "../limits.ts";
import type { Attempt } from "./call.ts";
import type { DeadlineTimer } from "./deadline_timer.ts";
import type { MapRefresher } from "./map_refresher.ts";
import type { NodePool } from "./node_pool.ts";
import type { Progress } from "./progress.ts";

/** Rate of the slowest link that an upload is given time for, 1 Mbit/s. */
const BYTES_PER_MS_MIN = 125;
/** Response time up to which an address is in the client's data centre. */
const NEAR_MS_MAX = 5;
/** Number of probes within the time after which an upload has stalled. */
const PROBES_PER_STALL = 4;

export interface UploadMonitorDeps {
  readonly deadlines: DeadlineTimer;
  readonly mapRefresher: Pick<MapRefresher, "probe">;
  readonly pool: Pick<NodePool, "isMember">;
}

export class UploadMonitor {
  readonly #deps: UploadMonitorDeps;
  /** Total length of the monitored bodies, which share the link. */
  #length = 0;

  constructor(deps: UploadMonitorDeps) {
    this.#deps = deps;
  }

  /** Feeds `progress` if the attempt has a large body. Returns a function that stops doing so. */
  monitor(attempt: Attempt, progress: Progress): (() => void) | undefined {
    const { call, node, deadlineMs, hardDeadlineMs, stallMs } = attempt;
    const { deadlines, mapRefresher, pool } = this.#deps;
    const length = call.request.body?.length ?? 0;
    if (length <= BATCHED_BODY_LENGTH_MAX || hardDeadlineMs <= deadlineMs) return undefined;
    const isMember = pool.isMember(node.url);
    if (!isMember && node.latency.closestMs <= NEAR_MS_MAX) return undefined;
    const lastMs = isMember ? hardDeadlineMs : (performance.now() + hardDeadlineMs) / 2;
    let sharedLength = this.#length += length;
    const probe = () => {
      sharedLength = Math.max(sharedLength, this.#length);
      mapRefresher.probe(node);
      timer = deadlines.set(performance.now() + stallMs / PROBES_PER_STALL, probe);
    };
    let timer = deadlines.set(deadlineMs - stallMs, probe);
    progress.findUploadMs = () => {
      const untilMs = Math.min(lastMs, deadlineMs + sharedLength / BYTES_PER_MS_MIN);
      return Math.min(node.health.respondedMs, untilMs - stallMs);
    };
    return () => {
      this.#length -= length;
      deadlines.cancel(timer);
    };
  }
}
