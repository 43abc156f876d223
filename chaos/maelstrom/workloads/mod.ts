// Registry of the Maelstrom workloads.

import type { WorkloadDefinition } from "../../workloads/types.ts";
import { gCounter, pnCounter } from "./counters.ts";
import { echo } from "./echo.ts";
import { kafka } from "./kafka.ts";
import { linKv } from "./lin_kv.ts";
import { broadcast, gSet } from "./sets.ts";
import { txnListAppend, txnRwRegister } from "./txn.ts";
import { uniqueIds } from "./unique_ids.ts";

export const MAELSTROM_WORKLOADS: readonly WorkloadDefinition[] = [
  echo,
  uniqueIds,
  broadcast,
  gSet,
  gCounter,
  pnCounter,
  linKv,
  txnListAppend,
  txnRwRegister,
  kafka,
];
