// Runs random watchers against the shared feeds of a modelled remote partition. Each must get exactly
// the changes of its filter, in order, while the partition serves only a few long polls.

import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "../../../scripts/support/seeded_random.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { RemoteFeeds } from "../../../src/node/routing/remote_feeds.ts";
import { isAfter } from "../../../src/store/watch_position.ts";
import { COLLECTION_MARKER, WHOLE_REVISION } from "../../../src/store/mod.ts";
import { scale } from "../../support/scale.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const SEED = testSeed();
const KEYS = ["a", "a/1", "a/1/x", "a/2", "ab", "b/1", "b/2", "c", "d/large"];

const selects = (filter, key) =>
  filter.kind === "key" ? key === filter.key : key.startsWith(filter.prefix);

/** A partition at another node. Its responses take a random time, and have at most three events. */
class Partition {
  readonly clock = new VirtualClock();
  readonly events = [];
  readonly feeds;
  revision = 1;
  /** The revision up to which the history has been dropped. */
  floor = 0;
  failureChance = 0;
  longPolls = 0;
  sentEvents = 0;

  constructor(readonly random) {
    const poll = (query, waits) => this.#poll(query, waits);
    this.feeds = new RemoteFeeds({
      clock: this.clock,
      poll,
      isFull: ({ events }) => events.length === 3,
      isRemote: () => true,
    });
  }

  get head() {
    return { revision: this.revision, subIndex: WHOLE_REVISION };
  }

  sleep(delayMs) {
    return new Promise((resolve) => this.clock.setTimer(delayMs, resolve));
  }

  write(...keys) {
    const revision = ++this.revision;
    keys.forEach((key, subIndex) => this.events.push({ revision, subIndex, key, value: key }));
  }

  async #poll({ filter, position }, waits) {
    const find = () =>
      this.events.filter((event) => isAfter(event, position) && selects(filter, event.key));
    this.longPolls += Number(waits);
    await this.sleep(this.random() * 5);
    const isGone = position.revision < this.floor;
    for (let i = 0; waits && !isGone && i < 10 && find().length === 0; i++) await this.sleep(10);
    const found = find();
    const events = found.slice(0, 3).map((event) =>
      event.key.endsWith("large") && !filter.documents
        ? { ...event, value: COLLECTION_MARKER }
        : event
    );
    const { revision, subIndex } = found.length > 3 ? events[2] : this.head;
    this.sentEvents += events.length;
    await this.sleep(this.random() * 5);
    this.longPolls -= Number(waits);
    if (isGone) return failure("history-gone", "none", "gone");
    if (this.random() < this.failureChance) return failure("no-leader", "none", "no replica");
    return { ok: true, events, position: { revision, subIndex } };
  }

  /** Follows a filter from `start`, and pauses for `pauseMs()` after each response. */
  watch(filter, start = this.head, pauseMs = () => 0) {
    const watcher = { filter, start, received: [], pending: undefined, ending: undefined };
    (async () => {
      for (let position = start; watcher.ending === undefined;) {
        watcher.pending = this.feeds.wait({ filter: { ...filter, documents: "all" }, position });
        const response = await watcher.pending.result;
        if (response.code === "history-gone") watcher.ending = response.code;
        watcher.hasSource = response.ok;
        if (!response.ok) continue;
        watcher.received.push(...response.events);
        position = response.position;
        const delayMs = pauseMs();
        if (delayMs > 0) await this.sleep(delayMs);
      }
    })();
    return watcher;
  }

  listDue({ filter, start }, until = this.head) {
    return this.events.filter((event) =>
      isAfter(event, start) && !isAfter(event, until) && selects(filter, event.key)
    );
  }
}

Deno.test("every watcher gets exactly its changes, whatever the others do", async () => {
  for (let seed = SEED; seed < SEED + scale(2, 8); seed++) {
    const random = seededRandom(seed);
    const pick = (items) => items[Math.floor(random() * items.length)];
    const partition = new Partition(random);
    partition.failureChance = pick([0, 0.1]);
    const watchers = new Set();
    for (let step = 0; step < 80; step++) {
      partition.write(...Array.from({ length: pick([1, 1, 4]) }, () => pick(KEYS)));
      if (random() < 0.3) {
        const key = pick(KEYS);
        const prefix = key.slice(0, pick([0, 1, 3, 9]));
        const filter = pick([{ kind: "key", key }, { kind: "prefix", prefix }]);
        const revision = Math.max(1, partition.revision - pick([0, 0, 20]));
        const start = { revision, subIndex: pick([0, WHOLE_REVISION]) };
        watchers.add(partition.watch(filter, start, () => pick([0, 0, 0, 30])));
      }
      const watcher = pick([...watchers]);
      const seen = watcher?.pending.seen();
      if (seen !== undefined) assertEquals(watcher.received, partition.listDue(watcher, seen));
      if (watcher !== undefined && random() < 0.1) {
        watcher.ending = "cancelled";
        watcher.pending.cancel();
        watchers.delete(watcher);
      }
      await partition.clock.advance(pick([0, 2, 15]));
    }
    const isComplete = (one) => one.received.length >= partition.listDue(one).length;
    for (let i = 0; i < 100 && !watchers.values().every(isComplete); i++) {
      await partition.clock.advance(50);
    }
    for (const watcher of watchers) {
      assertEquals(watcher.received, partition.listDue(watcher), `seed ${seed}`);
    }
  }
});

Deno.test("a thousand watchers share one poll, and each change is sent once", async () => {
  const partition = new Partition(seededRandom(SEED));
  const watchers = Array.from(
    { length: 1000 },
    (_, i) => partition.watch({ kind: "prefix", prefix: i % 2 ? `user/${i}/` : "user/" }),
  );
  await partition.clock.advance(300);
  assertEquals(partition.longPolls, 1);
  for (const i of [1, 3, 5]) {
    partition.write(`user/${i}/name`);
    await partition.clock.advance(50);
  }
  for (const watcher of watchers) assertEquals(watcher.received, partition.listDue(watcher));
  assertEquals(partition.sentEvents, 3);
});

Deno.test("a few watchers bring no unrelated changes to their node, even after many", async () => {
  const partition = new Partition(seededRandom(SEED));
  const watchers = KEYS.map((key) => partition.watch({ kind: "key", key }));
  await partition.clock.advance(300);
  for (const { pending } of watchers.slice(2)) pending.cancel();
  await partition.clock.advance(300);
  partition.write("unrelated");
  await partition.clock.advance(300);
  assertEquals(partition.sentEvents, 0);
});

Deno.test("a watcher whose history is gone ends no other watcher", async () => {
  const partition = new Partition(seededRandom(SEED));
  const old = partition.head;
  for (const key of KEYS) partition.write(key);
  partition.floor = partition.revision;
  const filter = { kind: "prefix", prefix: "" };
  const [late, prompt] = [partition.watch(filter, old), partition.watch(filter)];
  partition.write("a");
  await partition.clock.advance(100);
  assertEquals([late.ending, prompt.ending], ["history-gone", undefined]);
  assert(prompt.received.length === 1);
});

Deno.test("every watcher that has seen a failure learns that the partition is back", async () => {
  const partition = new Partition(seededRandom(SEED));
  const watchers = [...KEYS, ...KEYS].map((prefix) => partition.watch({ kind: "prefix", prefix }));
  for (let outage = 0; outage < 10; outage++) {
    partition.failureChance = 0.5;
    await partition.clock.advance(150);
    partition.failureChance = 0;
    await partition.clock.advance(300);
    assertEquals(watchers.filter(({ hasSource }) => hasSource === false), []);
  }
});

Deno.test("a burst of other keys neither delays idle watchers nor takes their history", async () => {
  const partition = new Partition(seededRandom(SEED));
  const everything = partition.watch({ kind: "prefix", prefix: "" });
  const watchers = [..."mnopqrstuvwx"].map((name) => partition.watch({ kind: "key", key: name }));
  await partition.clock.advance(300);
  for (let i = 0; i < 300; i++) partition.write(`bulk/${i}`);
  partition.write("x");
  await partition.clock.advance(60);
  assertEquals(watchers.at(-1).received.length, 1);
  partition.floor = partition.revision - 100;
  await partition.clock.advance(300);
  assertEquals(everything.ending, "history-gone");
  assertEquals(watchers.filter(({ ending }) => ending !== undefined), []);
});

Deno.test("a watcher that resumes from an old position delays no other", async () => {
  const partition = new Partition(seededRandom(SEED));
  const old = partition.head;
  for (let i = 0; i < 300; i++) partition.write("old");
  const filter = { kind: "prefix", prefix: "" };
  partition.watch(filter, old);
  const prompt = [partition.watch(filter), partition.watch({ kind: "key", key: "a" })];
  partition.write("a");
  await partition.clock.advance(40);
  assertEquals(prompt.map(({ received }) => received.length), [1, 1]);
});
