// A transaction coordinator whose participants respond when the test says so.

import { busy } from "../../../src/node/api/errors.ts";
import { TxnCoordinator } from "../../../src/node/txn/txn_coordinator.ts";
import { decodeEnvelope } from "../../../src/store/mod.ts";
import { put } from "../../store/support.ts";
import { appliedAs, CallLog, createStub, NO_PRESSURE, OPTIONS, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

export const PREPARED = appliedAs({ kind: "prepared" });
export const RESERVED = { ...busy(["1x"]), isReserved: true };
export const BOTH = txn([put("1x"), put("2x")]);

/** Returns a partition's vote that a comparison is false. */
export function falseIn(partition) {
  return appliedAs({ kind: "txn", succeeded: false, revision: 7, results: [] }, partition);
}

/**
 * Creates node a's coordinator. A key's first digit is its partition. Without `holdsReads`, every
 * leader answers a read at once.
 */
export function createCoordinator(
  { colocation, delegation, holdsReads } = {},
) {
  const clock = new VirtualClock();
  const calls = new CallLog();
  const prepare = createStub((partition, bytes) => {
    const { command, timeMs } = decodeEnvelope(bytes);
    return { ...command, partition, timeMs };
  });
  const write = createStub((partition, bytes) => {
    const { kind, commits } = decodeEnvelope(bytes).command;
    return `${kind !== "settle" ? kind : commits ? "commit" : "abort"} ${partition}`;
  });
  const acquire = createStub((_, { accesses }, { timeoutMs }) => {
    return `${accesses.map(({ start }) => start).join(" ")} ${timeoutMs}`;
  });
  const read = createStub((_, partition) => partition);
  const readAtomically = createStub((keys) => keys);
  const coordinator = new TxnCoordinator({
    cpuPressure: NO_PRESSURE,
    clock,
    colocation,
    delegation,
    nodeId: "a",
    bootNonce: 1,
    valueSizeBytesMax: 1024,
    random: { float: () => 0.5 },
    router: { prepare, read: holdsReads ? read : () => Promise.resolve({ ok: true }), write },
    reserver: { acquire, ...calls.spies("renewReservation", "releaseReservation") },
    refusal: () => {},
    service: {
      partitionOf: (key) => Number(key[0]),
      dataPartitions: () => [1, 2],
      readAtomically,
    },
  });
  const run = (command, { idempotency, ...options } = {}) =>
    coordinator.transact(command, idempotency, { ...OPTIONS, ...options });
  return { clock, calls, prepare, read, write, acquire, readAtomically, coordinator, run };
}
