// Limits of edge proxies and their outboxes.

import { KiB, MiB } from "./units.ts";

/** Edge proxies of which a node keeps a report or a tombstone. */
export const EDGE_REPORTS_MAX = 4096;
/** Time after which a node forgets the report of a silent edge proxy. */
export const EDGE_REPORT_KEPT_MS = 24 * 3_600_000;

/** Size of an outbox entry's body. It crosses 16 kbit/s within a delivery's timeout. */
export const OUTBOX_ENTRY_SIZE_BYTES_MAX = 64 * KiB;
/** Comparisons and operations of an entry, which must fit one transaction beside its cursor. */
export const OUTBOX_ENTRY_ITEMS_MAX = 500;
/** Size of an entry's ID. A proxy keeps every ID in memory. */
export const OUTBOX_ID_SIZE_BYTES_MAX = 256;
/** Submissions that may wait for the disk. A further one gets 503. */
export const OUTBOX_STORING_MAX = 4096;
/** Entries, and their size, that one page of `GET /outbox` reads. It blocks sales meanwhile. */
export const OUTBOX_PAGE_ENTRIES_MAX = 1000;
export const OUTBOX_PAGE_BYTES_MAX = 1 * MiB;
/** Largest `--outbox-max`. A `Map` cannot hold the IDs of a much larger outbox. */
export const OUTBOX_SIZE_BYTES_MAX = 1024 * MiB;
