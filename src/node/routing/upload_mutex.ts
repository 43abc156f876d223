// A cluster-wide mutex for the largest uploads of nodes that have little free memory. A follower
// cannot reject an entry, so it would otherwise hold the copies of every node's upload
// simultaneously.
//
// The mutex is an advisory reservation of one key. It protects only memory, so an upload that cannot
// get it runs without it.

import type { Clock } from "../../platform/ports.ts";
import type { KvService } from "../api/kv_service.ts";
import { UPLOAD_MUTEX_KEY } from "../serving/reservations.ts";
import type { LeaderCache } from "./leader_cache.ts";
import { keepReserved } from "./reserver.ts";

const WAIT_MS_MAX = 15_000;

interface UploadMutexDeps {
  readonly clock: Clock;
  readonly leaders: Pick<LeaderCache, "leaderOf">;
  readonly service: Pick<
    KvService,
    "partitionOf" | "reserve" | "renewReservation" | "releaseReservation"
  >;
}

/** Waits for the mutex, and returns the function that releases it. Never rejects. */
export async function acquireUploadMutex(
  { clock, leaders, service }: UploadMutexDeps,
): Promise<() => void> {
  // An outage of this one partition must not delay the uploads to all others.
  if (leaders.leaderOf(service.partitionOf(UPLOAD_MUTEX_KEY)) === undefined) return () => {};
  const query = { accesses: [{ start: UPLOAD_MUTEX_KEY, isRange: false, writes: true }] };
  const grant = await service.reserve(query, { forward: "forward", timeoutMs: WAIT_MS_MAX });
  return grant.ok ? keepReserved(service, clock, grant) : () => {};
}
