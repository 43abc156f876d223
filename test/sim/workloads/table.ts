// The workloads that run in bursts, by name.

import type { BurstHost, BurstWorkload } from "./burst.ts";
import { CollectionWorkload } from "./collections.ts";
import { DeadlineWorkload } from "./deadlines.ts";
import { DrawWorkload } from "./draws.ts";
import { FlushWorkload } from "./flushes.ts";
import { BulkWorkload, LedgerWorkload } from "./ledger.ts";
import { MessageWorkload } from "./messages.ts";
import { PipelineWorkload } from "./pipelines.ts";
import { SharedKeysWorkload } from "./shared_keys.ts";
import { SpanningWorkload } from "./spanning.ts";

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
} as const satisfies Readonly<Record<string, new (host: BurstHost) => BurstWorkload>>;

export type WorkloadName = keyof typeof WORKLOADS;
