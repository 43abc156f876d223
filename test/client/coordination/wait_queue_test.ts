// Tests how a waiter joins a wait queue, with and without leases, and waits for its head.

import { assertEquals, assertRejects } from "@std/assert";
import { enqueue, isHead, waitUntilHeld } from "../../../src/client/coordination/wait_queue.ts";
import { Outage } from "../../../src/client/coordination/outage.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { flush } from "../../support/virtual_clock.ts";
import { sdkError } from "../stubs.ts";
import { scripted } from "./support.ts";

const NEVER = new AbortController().signal;
const BEHIND = [{ key: "mine", createRevision: 2 }, { key: "old", createRevision: 1 }];

function createWaiter(entries = BEHIND, isFirst = false) {
  const lost = new AbortController();
  const heartbeat = { signal: lost.signal, lose: (why) => lost.abort(new Error(why)), hold() {} };
  return { kv: { list: () => entries }, key: "mine", isFirst, heartbeat };
}

Deno.test("a waiter is the head if it found the queue empty or has the oldest entry", async () => {
  const rows = [
    [BEHIND, false, false],
    [[BEHIND[0]], false, true],
    [[], false, false],
    [[], true, true],
  ];
  for (const [entries, isFirst, expected] of rows) {
    assertEquals(await isHead(createWaiter(entries, isFirst), {}), expected);
  }
});

Deno.test("an entry that may have been created is removed after the error", async () => {
  for (const [outcome, exists] of [["unknown", true], ["unknown", false], ["none", true]]) {
    let mine;
    const kv = {
      txn({ then }) {
        mine = `{lock/q}/1${then[1].suffix}`;
        throw sdkError("deadline", { outcome });
      },
      list: () => [{ key: "{lock/q}/0/other" }, ...exists ? [{ key: mine }] : []],
      delete: scripted(new Error("a failed removal is ignored")),
    };
    await assertRejects(() => enqueue(kv, "lock", "q", null, {}), PontoonError, "deadline");
    await flush();
    assertEquals(kv.delete.calls, outcome === "unknown" && exists ? [[mine]] : []);
  }
});

Deno.test("the first waiter does not poll", async () => {
  assertEquals(await waitUntilHeld(createWaiter([], true), undefined, undefined, NEVER), true);
});

Deno.test("a wait ends when the entry is lost, on a permanent error and on an abort", async () => {
  const wait = (step, signal = NEVER) =>
    waitUntilHeld(createWaiter(), scripted(step, "front"), new Outage("It", {}), signal);
  assertEquals(await wait(sdkError("no-lease")), false);
  await assertRejects(() => wait(sdkError("forbidden")), PontoonError, "forbidden");
  const foreign = Object.assign(new Error("foreign"), { code: "no-lease", retryable: true });
  await assertRejects(() => wait(foreign), Error, "foreign");
  await assertRejects(() => wait("front", AbortSignal.abort(new Error("stop"))), Error, "stop");
});
