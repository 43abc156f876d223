// Reads a stretch of a partition's watch history, from a replica that may still be catching up.

import type { PartitionId, Revision } from "../../base/ids.ts";
import { WHOLE_REVISION } from "../../store/mod.ts";
import type { WatchEvent, WatchFilter } from "../../store/types.ts";
import type { Clock } from "../../platform/ports.ts";
import type { KvService } from "./kv_service.ts";

/** Polling interval while the replica that serves the history has not yet applied a revision. */
const CATCH_UP_PAUSE_MS = 10;

export interface HistoryDeps {
  readonly service: Pick<KvService, "events" | "readMany">;
  readonly clock: Clock;
}

interface HistoryQuery {
  readonly filter: WatchFilter;
  /** The revisions in (`after`, `through`] are visited, and possibly later ones. */
  readonly after: Revision;
  readonly through: Revision;
  readonly deadlineMs: number;
}

/** Calls `visit` for each event, in order. Returns false if some were not available in time. */
export async function visitHistory(
  { service, clock }: HistoryDeps,
  partition: PartitionId,
  { filter, after, through, deadlineMs }: HistoryQuery,
  visit: (event: WatchEvent) => void,
): Promise<boolean> {
  let position = { revision: after, subIndex: WHOLE_REVISION };
  while (clock.monotonicMs() < deadlineMs) {
    const result = await service.events(partition, position, filter, false).result;
    if (!result.ok) break;
    for (const event of result.events) visit(event);
    const { revision, subIndex } = result.position;
    if (revision > through || revision === through && subIndex === WHOLE_REVISION) return true;
    const hasAdvanced = (revision - position.revision || subIndex - position.subIndex) > 0;
    if (hasAdvanced) position = result.position;
    await new Promise<void>((go) =>
      hasAdvanced ? clock.defer(go) : clock.setTimer(CATCH_UP_PAUSE_MS, go)
    );
  }
  return false;
}
