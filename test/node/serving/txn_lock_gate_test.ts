// Tests of the locks of prepares that are proposed but not yet applied.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { TxnLockGate } from "../../../src/node/serving/txn_lock_gate.ts";
import { Claims } from "../../../src/store/txn/claims.ts";
import { Driver, put } from "../../store/support.ts";
import { get, txn, writing } from "../doubles.ts";

function createGate(level = NEWEST_LEVEL) {
  const replica = { appliedIndex: 0, appliedTerm: 1, term: 1, core: { lastIndex: 3 } };
  const gate = new TxnLockGate(replica, new Driver(level).store);
  const enter = (then, compares = [], claims?) =>
    gate.enter({ kind: "prepare", txn: txn(then, compares) }, claims);
  return { replica, gate, enter, locked: (command) => gate.checkLocks([command])?.keys };
}

const range = (key, end) => ({ target: "range", key, end });

Deno.test("a new leader's gate stays closed until its term is applied", () => {
  const { replica, gate } = createGate();
  replica.term++;
  assertEquals([gate.mayConflict, gate.checkLocks([])?.code], [true, "busy"]);
});

Deno.test("a proposed key blocks the commands that use it, or read a range around it", () => {
  const { enter, locked } = createGate();
  enter([put("k")]);
  const rows = [
    [put("k"), ["k"]],
    [put("j"), undefined],
    [txn([get("j"), get("k")]), ["k"]],
    [txn([get("j")]), undefined],
    [txn([], [range("k", "l")]), ["k"]],
    [txn([], [range("a", "k")]), undefined],
    [txn([], [range("k", "k")]), undefined],
    [txn([], [range("l", "z")]), undefined],
    [txn([], [{ target: "prefix", key: "" }]), ["k"]],
    [{ kind: "time" }, undefined],
  ];
  for (const [command, keys] of rows) assertEquals(locked(command), keys);
});

Deno.test("a proposed range blocks writes into it until its proposal completes", () => {
  const { enter, locked } = createGate();
  enter([put("z")]);
  const leave = enter([], [range("a", "c")]);
  const commands = [put("b"), txn([put("b")]), txn([get("b")]), put("c")];
  assertEquals(commands.map(locked), [["b"], ["b"], undefined, undefined]);
  leave(true);
  assertEquals(locked(put("b")), undefined);
});

Deno.test("a key stays locked until the last of its proposals completes", () => {
  const { gate, enter } = createGate();
  const leaves = [enter([put("k")]), enter([get("k")]), enter([], [], new Claims([writing("l")]))];
  assertEquals(leaves.map((leave) => (leave(true), gate.mayConflict)), [true, true, false]);
});

Deno.test("a prepare of unknown outcome locks its keys until the log is applied up to it", () => {
  const { replica, enter, locked } = createGate();
  enter([put("k")])(false);
  const lockedAt = (index) => (replica.appliedIndex = index, locked(put("k")));
  assertEquals([lockedAt(2), lockedAt(3)], [["k"], undefined]);
  enter([put("k")]);
  assertEquals(lockedAt(3), ["k"], "the lost prepare is released only once");
});

Deno.test("a reset forgets all proposals, whose late ends do not release newer ones", () => {
  const { gate, enter, locked } = createGate();
  const leave = enter([put("k")], [range("a", "c")]);
  enter([], [], new Claims([writing("l")]));
  gate.reset();
  assertEquals(gate.mayConflict, false);
  enter([put("k")]);
  assertEquals(locked(put("b")), undefined);
  leave(true);
  assertEquals(locked(put("k")), ["k"]);
});
