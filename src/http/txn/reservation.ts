// The fields `reserve`, `reservation` and `release` of `POST /txn`. A client gets a reservation as
// an opaque name. Only its requests renew the lease, so a client that stalls or crashes delays
// other writers for at most one lease.

import { TXN_RANGE_COMPARES_MAX } from "../../base/limits.ts";
import type { RequestOptions, ReservationRef } from "../../node/api/api_types.ts";
import type { NodeService } from "../../node/service.ts";
import type { TimeSlices } from "../../node/api/time_slices.ts";
import type { Touched } from "../../store/commands/operation.ts";
import { parseKey } from "../json_fields.ts";
import { RequestError } from "../problem.ts";
import type { ReserveDocument, TxnDocument } from "./txn_schema.ts";

/** Share of a request's timeout for which it waits for its reservation. */
const WAIT_SHARE = 0.75;

export function formatReservation({ id, partitions }: ReservationRef): string {
  return [id, ...partitions].join("-");
}

/** Parses a name that the schema has checked. */
export function parseReservation(name: string): ReservationRef {
  const [id, ...partitions] = name.split("-").map(Number);
  return { id, partitions };
}

/** Throws `RequestError` if a transaction's fields about reservations do not fit together. */
export function checkReservationFields(document: TxnDocument): void {
  const { reserve, reservation, release, snapshot, then, else: otherwise } = document;
  if (release && reservation === undefined) {
    throw new RequestError("invalid-body", '"release" requires "reservation"');
  }
  if (reserve === undefined) return;
  const rangeCount = reserve.filter((target) => "end" in target || "end64" in target).length;
  if (rangeCount > TXN_RANGE_COMPARES_MAX) {
    throw new RequestError(
      "invalid-body",
      `A transaction can reserve at most ${TXN_RANGE_COMPARES_MAX} ranges`,
    );
  }
  const onlyReads = [...then, ...otherwise].every(({ op }) => op === "get");
  if (onlyReads && reservation === undefined && snapshot === undefined) return;
  throw new RequestError(
    "invalid-body",
    'A transaction with "reserve" can only read, and cannot have "reservation" or "snapshot"',
  );
}

function toAccess(item: ReserveDocument): Touched {
  const writes = item.shared !== true;
  if ("key" in item || "key64" in item) {
    return { start: parseKey(item.key, item.key64, "key"), isRange: false, writes };
  }
  const range = item as Extract<ReserveDocument, { start?: string }>;
  const start = parseKey(range.start, range.start64, "start");
  const end = parseKey(range.end, range.end64, "end");
  if (start < end) return { start, end, isRange: true, writes };
  throw new RequestError("invalid-body", "The start of a reserved range must be below its end");
}

/**
 * Reserves the items. A reservation is only advisory, so the result is undefined if they cannot be
 * reserved in time. Rejects with `RequestError`.
 */
export async function reserve(
  service: NodeService,
  items: readonly ReserveDocument[],
  options: RequestOptions,
  steps: TimeSlices | undefined,
): Promise<ReservationRef | undefined> {
  const accesses: Touched[] = [];
  for (const item of items) {
    accesses.push(toAccess(item));
    if (steps?.isOver) await steps.rest();
  }
  const timeoutMs = options.timeoutMs * WAIT_SHARE;
  const granted = await service.reserve({ accesses }, { ...options, timeoutMs });
  return granted.ok && granted.partitions.length > 0 ? granted : undefined;
}
