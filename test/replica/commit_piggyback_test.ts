// Tests that empty appends are delayed and piggybacked without losing the latest commit index.

import { assertEquals } from "@std/assert";
import { type Message, MessageType, newMessage } from "../../src/raft/mod.ts";
import {
  CommitUpdateFlusher,
  DeferredCommitUpdates,
} from "../../src/replica/batching/commit_piggyback.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";

function append(to: number, commit: number, entries: number): Message {
  const message = newMessage(MessageType.Append, to, 1);
  message.commit = commit;
  message.entries = Array.from({ length: entries }, (_, i) => ({
    term: 1,
    index: commit + 1 + i,
    type: 0,
    data: new Uint8Array(0),
  }));
  return message;
}

function rig() {
  const scheduler = new Scheduler();
  const sent: [to: number, commit: number][] = [];
  const coming = { entries: false };
  const clock = new SimClock(new Incarnation(scheduler, "a"));
  const flusher = new CommitUpdateFlusher(clock, () => coming.entries);
  const group = () =>
    new DeferredCommitUpdates(flusher, ({ to, commit }) => void sent.push([to, commit]));
  return { scheduler, sent, coming, commitFlusher: group(), other: group() };
}

Deno.test("an append with entries is sent immediately", () => {
  const { sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 1));
  assertEquals(sent, [[2, 5]]);
});

Deno.test("a commit update is sent after a delay if no entries follow", async () => {
  const { scheduler, sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 0));
  commitFlusher.take(append(3, 5, 0));
  assertEquals(sent, []);
  await scheduler.runFor(10);
  assertEquals(sent, [[2, 5], [3, 5]]);
});

Deno.test("an append with entries supersedes only its own recipient's commit update", async () => {
  const { scheduler, sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 0));
  commitFlusher.take(append(3, 5, 0));
  commitFlusher.take(append(2, 6, 1));
  await scheduler.runFor(10);
  assertEquals(sent, [[2, 6], [3, 5]]);
});

Deno.test("a newer commit update replaces an older update without extending the delay", async () => {
  const { scheduler, sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 0));
  await scheduler.runFor(1.5);
  commitFlusher.take(append(2, 6, 0));
  await scheduler.runFor(1);
  assertEquals(sent, [[2, 6]]);
  commitFlusher.take(append(2, 7, 0));
  await scheduler.runFor(10);
  assertEquals(sent, [[2, 6], [2, 7]]);
});

Deno.test("a waiting recipient gets its commit update at once, and the others later", async () => {
  const { scheduler, sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 0));
  commitFlusher.take(append(3, 5, 0));
  commitFlusher.releaseTo((replica) => replica === 3);
  assertEquals(sent, [[3, 5]]);
  await scheduler.runFor(10);
  assertEquals(sent, [[3, 5], [2, 5]]);
});

Deno.test("no commit update is sent after stop()", async () => {
  const { scheduler, sent, commitFlusher } = rig();
  commitFlusher.take(append(2, 5, 0));
  commitFlusher.stop();
  await scheduler.runFor(10);
  assertEquals(sent, []);
});

Deno.test("the commit updates of all groups are flushed together", async () => {
  const { scheduler, sent, commitFlusher, other } = rig();
  commitFlusher.take(append(2, 5, 0));
  await scheduler.runFor(1.5);
  other.take(append(3, 8, 0));
  await scheduler.runFor(0.6);
  assertEquals(sent, [[2, 5], [3, 8]]);
});

Deno.test("a commit update older than 1 ms is piggybacked on another group's entries", async () => {
  const { scheduler, sent, commitFlusher, other } = rig();
  commitFlusher.take(append(2, 5, 0));
  other.take(append(3, 8, 1));
  assertEquals(sent, [[3, 8]]);
  await scheduler.runFor(1.2);
  other.take(append(3, 9, 1));
  assertEquals(sent, [[3, 8], [3, 9], [2, 5]]);
  await scheduler.runFor(10);
  assertEquals(sent.length, 3);
});

Deno.test("a commit update waits longer, up to a limit, while proposals are queued", async () => {
  const { scheduler, sent, coming, commitFlusher, other } = rig();
  coming.entries = true;
  commitFlusher.take(append(2, 5, 0));
  await scheduler.runFor(6);
  assertEquals(sent, []);
  commitFlusher.take(append(2, 6, 1));
  assertEquals(sent, [[2, 6]]);
  other.take(append(3, 8, 0));
  await scheduler.runFor(15);
  assertEquals(sent, [[2, 6], [3, 8]]);
});

Deno.test("stopping one group does not discard another group's commit updates", async () => {
  const { scheduler, sent, commitFlusher, other } = rig();
  commitFlusher.take(append(2, 5, 0));
  other.take(append(3, 8, 0));
  other.stop();
  await scheduler.runFor(10);
  assertEquals(sent, [[2, 5]]);
});
