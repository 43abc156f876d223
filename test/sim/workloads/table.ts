// The workloads that run in bursts, and those whose clients last for a whole run, by name.

import type { BurstHost, BurstWorkload } from "./burst.ts";
import { BusyClientWorkload } from "./busy_client.ts";
import { CollectionWorkload } from "./collections.ts";
import { DeadlineWorkload } from "./deadlines.ts";
import { DrawWorkload } from "./draws.ts";
import { EndingLeaseWorkload } from "./ending_leases.ts";
import { FlushWorkload } from "./flushes.ts";
import { HeavyTailWorkload } from "./heavy_tail.ts";
import { HotKeyWorkload } from "./hot_keys.ts";
import { BlockedPops } from "./lasting/blocked_pops.ts";
import type { LastingWorkload } from "./lasting/lasting.ts";
import { LockHolders } from "./lasting/lock_holders.ts";
import { Subscribers } from "./lasting/subscribers.ts";
import { TrackingCaches } from "./lasting/tracking_caches.ts";
import { Watches } from "./lasting/watches.ts";
import { BulkWorkload, LedgerWorkload } from "./ledger.ts";
import { ListingWorkload } from "./listings.ts";
import { MessageWorkload } from "./messages.ts";
import { PipelineWorkload } from "./pipelines.ts";
import { RacingReadWorkload } from "./racing_reads.ts";
import { SharedConnectionWorkload } from "./shared_connections.ts";
import { SharedKeysWorkload } from "./shared_keys.ts";
import { SpanningWorkload } from "./spanning.ts";
import { StreamWorkload } from "./streams.ts";
import { WorkerWorkload } from "./workers.ts";

export const WORKLOADS = {
  ledger: LedgerWorkload,
  bulk: BulkWorkload,
  collections: CollectionWorkload,
  flushes: FlushWorkload,
  pipelines: PipelineWorkload,
  spanning: SpanningWorkload,
  deadlines: DeadlineWorkload,
  "shared-keys": SharedKeysWorkload,
  draws: DrawWorkload,
  messages: MessageWorkload,
  streams: StreamWorkload,
  "busy-client": BusyClientWorkload,
  "heavy-tail": HeavyTailWorkload,
  "ending-leases": EndingLeaseWorkload,
  "hot-keys": HotKeyWorkload,
  workers: WorkerWorkload,
  "shared-connections": SharedConnectionWorkload,
  "racing-reads": RacingReadWorkload,
  listings: ListingWorkload,
} as const satisfies Readonly<Record<string, new (host: BurstHost) => BurstWorkload>>;

export type WorkloadName = keyof typeof WORKLOADS;

export const LASTING_WORKLOADS = {
  watches: Watches,
  subscribers: Subscribers,
  "blocked-pops": BlockedPops,
  "tracking-caches": TrackingCaches,
  "lock-holders": LockHolders,
} as const satisfies Readonly<
  Record<string, new (host: BurstHost, clientCount: number) => LastingWorkload>
>;

export type LastingName = keyof typeof LASTING_WORKLOADS;
