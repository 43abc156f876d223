// Tests of 2PC sync coalescing: the records of one transaction share an fsync, and other records
// are not delayed.

import { assertEquals } from "@std/assert";
import { TxnSyncCoalescer } from "../../src/node/hosting/txn_sync_coalescer.ts";
import { encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import type { Command } from "../../src/store/types.ts";

/** Creates a coalescer on a node that hosts partitions 1 to 3. */
function rig() {
  let syncs = 0;
  let timers: (() => void)[] = [];
  const clock = {
    setTimer: (_: number, callback: () => void) => {
      timers.push(callback);
      return { cancel: () => timers = timers.filter((one) => one !== callback) };
    },
  };
  const wal = { isSyncing: false, flush: () => void (wal.isSyncing || syncs++) };
  const coalescer = new TxnSyncCoalescer(clock, wal, (partition) => partition <= 3);
  /** Appends and flushes entries, and returns the number of syncs so far. */
  const append = (...commands: Command[]) => {
    coalescer.appended(
      commands.map((command) => ({ data: encodeEnvelope({ timeMs: 1, command }) })),
    );
    coalescer.flush();
    return syncs;
  };
  const late = () => {
    for (const callback of timers.splice(0)) callback();
    return syncs;
  };
  return { append, late, wal };
}

const TXN = { kind: "txn", compares: [], then: [], else: [], limits: txnLimits() } as const;
const put: Command = { kind: "put", key: "k", value: new Uint8Array(1), contentType: "" };

function transaction(number: number, ...participants: number[]) {
  const attempt = { node: "a", boot: 1, number };
  const prepare = { kind: "prepare", attempt, participants, txn: TXN } as const;
  return { prepare, settle: { kind: "settle", attempt, commits: true } as const };
}

Deno.test("a flush waits for the prepare and commit records of all local participants", () => {
  const { append, late } = rig();
  const { prepare, settle } = transaction(1, 1, 3, 7);
  assertEquals([append(prepare), append(prepare), append(settle), append(settle)], [0, 1, 1, 2]);
  assertEquals(late(), 2, "no timer is left");
  assertEquals(append(transaction(2, 2, 8).prepare), 3, "the other participant is on another node");
});

Deno.test("a missing record delays the flush only briefly, and the next transaction not at all", () => {
  const { append, late } = rig();
  assertEquals([append(transaction(1, 1, 2).prepare), late()], [0, 1]);
  assertEquals(append(transaction(2, 1, 2).prepare), 2);
});

Deno.test("an unrelated record is synced immediately", () => {
  const { append } = rig();
  assertEquals(append(put), 1);
  assertEquals([append(transaction(1, 1, 2).prepare), append(put)], [1, 2]);
});

Deno.test("the records of many concurrent transactions are synced immediately", () => {
  const { append } = rig();
  assertEquals(append(...[1, 2, 3].map((number) => transaction(number, 1, 2).prepare)), 1);
  assertEquals(append(transaction(4, 1, 2).prepare), 1, "a lone transaction waits again");
});
