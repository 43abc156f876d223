// Tests eviction from the in-memory log cache, and the catch-up of followers that are behind it.

import { assert, assertEquals } from "@std/assert";
import {
  ConfChangeType,
  EntryType,
  type Message,
  MessageType,
  newMessage,
  RawNode,
} from "../../src/raft/mod.ts";
import { CatchUp } from "../../src/replica/catch_up.ts";
import { LogCacheStorage } from "../../src/replica/log_cache.ts";
import type { SnapshotFile } from "../../src/replica/storage_interfaces.ts";
import type { EntryRequest } from "../../src/wal/mod.ts";
import { largeTest } from "../support/scale.ts";
import { range } from "../support/arrays.ts";

const FOLLOWER = 2;
const ENTRY_BYTES = 840;
/** Accounted size of ten entries, including their overhead. */
const CACHE_BYTES = 10_000;
const CONF_STATE = {
  voters: [1],
  learners: [FOLLOWER],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

function point(index: number) {
  return { index, term: 1, configuration: { confState: CONF_STATE, confIndex: 0, confEpoch: 0 } };
}

/** A leader of term 2 with one learner. Its WAL has the entries from `firstOnDisk`. */
class Leader {
  nowMs = 0;
  wanted = 0;
  hasSlowerDisk = false;
  isSaturated = false;
  firstOnDisk = 2;
  sent: Message[] = [];
  readonly reads: EntryRequest[] = [];
  readonly snapshots: { latest?: SnapshotFile } = {};
  readonly log = {
    held: undefined as number | undefined,
    holdCount: 1,
    isHoldOverBudget: false,
    bytesSinceSnapshot: 1000,
    hold: (index: number | undefined) => void (this.log.held = index),
    readEntries: (request: EntryRequest) => {
      this.reads.push(request);
      const { from, to } = request;
      const length = from < this.firstOnDisk ? 0 : Math.min(to - from, 20);
      return Promise.resolve(Array.from({ length }, (_, i) => this.#entry(from + i)));
    },
  };
  readonly catchUp: CatchUp;
  readonly storage: LogCacheStorage;
  readonly core: RawNode;

  constructor(readonly entryBytes = ENTRY_BYTES) {
    const { log, snapshots } = this;
    const clock = { monotonicMs: () => this.nowMs };
    const options = {
      log,
      snapshots,
      clock,
      wake() {},
      dataBytes: () => 2048 * 100_000,
      hasSlowerDisk: () => this.hasSlowerDisk,
      links: { isSaturated: () => this.isSaturated },
    };
    this.catchUp = new CatchUp(options as unknown as ConstructorParameters<typeof CatchUp>[0], {
      core: () => this.core,
      findOffer: () => snapshots.latest?.point,
      wantSnapshot: () => this.wanted++,
    });
    const hardState = { term: 1, vote: 1, commit: 1 };
    const recovered = { hardState, snapshot: point(1), lastIndex: 1 };
    this.storage = new LogCacheStorage(recovered, this.catchUp);
    const { storage } = this;
    this.core = new RawNode({
      id: 1,
      electionTicks: 10,
      heartbeatTicks: 1,
      storage,
      maxMessageBytes: 1 << 20,
      maxInflightMessages: 64,
      random: () => 0,
    });
    this.core.campaign();
    this.#drain();
  }

  #entry(index: number) {
    return { index, term: 2, type: EntryType.Normal, data: new Uint8Array(this.entryBytes) };
  }

  #drain(): void {
    while (this.core.hasReady()) {
      const { entries, messages } = this.core.ready();
      this.storage.append(entries);
      this.catchUp.appended(entries);
      this.sent.push(...messages);
      this.core.advance();
    }
    this.storage.trim(this.core.applied, CACHE_BYTES);
  }

  snapshotAt(index: number): void {
    this.snapshots.latest = { point: { ...point(index), term: 2 }, kind: "image", sizeBytes: 1 };
  }

  growTo(last: number): void {
    while (this.core.lastIndex < last) {
      this.core.propose(new Uint8Array(this.entryBytes));
      this.#drain();
    }
  }

  /** Delivers a response from the follower, and returns the messages that it causes. */
  async receive(type: MessageType, fields: Partial<Message> = {}): Promise<Message[]> {
    this.sent = [];
    const message = { ...newMessage(type, 1, FOLLOWER), term: 2, ...fields };
    this.core.step(message.reject ? this.catchUp.backOff(message) : message);
    for (let i = 0; i < 200; i++) await Promise.resolve();
    this.#drain();
    this.catchUp.tick();
    return this.sent;
  }

  /** Lets the follower fall behind at index 2 and receive a snapshot at index 50. */
  async sendSnapshot(): Promise<void> {
    this.growTo(50);
    this.firstOnDisk = 10;
    this.snapshotAt(50);
    const [message] = await this.receive(MessageType.HeartbeatResponse);
    assertEquals(message.snapshot?.metadata.index, 50);
  }

  get kept(): number {
    return this.storage.lastIndex() - this.storage.firstIndex() + 1;
  }
}

const sentIndexes = (messages: Message[]) =>
  messages.flatMap(({ entries }) => entries.map(({ index }) => index));
const inclusiveRange = (first: number, last: number) => range(first, last + 1);

Deno.test("trim() keeps the cache within bytesMax when no follower needs a snapshot", () => {
  const leader = new Leader();
  leader.growTo(1000);
  assertEquals(leader.kept <= 10, true);
  assertEquals(leader.reads, []);
});

Deno.test("the entries after a snapshot stay on disk until its recipient has caught up", async () => {
  const leader = new Leader();
  leader.growTo(50);
  leader.firstOnDisk = 10;
  assertEquals(await leader.receive(MessageType.HeartbeatResponse), []);
  assertEquals(leader.wanted, 1);
  leader.growTo(70); // while the snapshot is written
  leader.snapshotAt(50);
  const [message] = await leader.receive(MessageType.HeartbeatResponse);
  assertEquals(message.snapshot?.metadata.index, 50);
  leader.growTo(200); // while the snapshot is sent
  assertEquals([leader.log.held, leader.kept <= 10], [50, true]);
  leader.firstOnDisk = 51;
  leader.snapshotAt(190);
  leader.core.reportSnapshot(FOLLOWER, true);
  const appends = await leader.receive(MessageType.AppendResponse, { index: 50 });
  assertEquals(sentIndexes(appends), inclusiveRange(51, 200));
  assert(appends.every(({ type, logTerm }) => type === MessageType.Append && logTerm === 2));
  await leader.receive(MessageType.AppendResponse, { index: 120 });
  assertEquals(leader.log.held, 120);
  await leader.receive(MessageType.AppendResponse, { index: 200 });
  assertEquals(leader.log.held, undefined);
});

largeTest(
  "a lost, silent, stalled or removed follower holds no entries and slows no writes",
  async () => {
    const ends: ((leader: Leader) => unknown)[] = [
      (leader) => leader.catchUp.forget(FOLLOWER),
      (leader) => {
        const changes = [{ type: ConfChangeType.Remove, replicaId: FOLLOWER }];
        const change = { kind: "v2", transition: 0, changes, context: new Uint8Array() } as const;
        leader.core.applyConfChange(change, 100);
      },
      (leader) => {
        const { status } = leader.core;
        leader.core.status = () => {
          const own = status.call(leader.core);
          return { ...own, progress: own.progress.map((one) => ({ ...one, recentActive: false })) };
        };
        leader.nowMs += 6000;
      },
      (leader) => leader.nowMs += 131_000,
      (leader) => {
        leader.core.reportSnapshot(FOLLOWER, false);
        leader.nowMs += 31_000;
      },
    ];
    for (const end of ends) {
      const leader = new Leader(100_000);
      await leader.sendSnapshot();
      leader.log.isHoldOverBudget = true;
      leader.catchUp.tick();
      leader.growTo(100);
      assertEquals([leader.log.held, leader.catchUp.rejectsWrites], [50, true]);
      end(leader);
      leader.catchUp.tick();
      leader.growTo(2000);
      assertEquals([leader.log.held, leader.catchUp.rejectsWrites], [undefined, false]);
    }
  },
);

Deno.test("writes slow down but continue while the held entries exceed the budget", async () => {
  const leader = new Leader(100_000);
  await leader.sendSnapshot();
  leader.log.isHoldOverBudget = true;
  for (; leader.nowMs < 60_000; leader.nowMs += 50) {
    leader.catchUp.tick();
    while (!leader.catchUp.rejectsWrites) leader.growTo(leader.core.lastIndex + 1);
  }
  const written = leader.core.lastIndex - 50;
  assert(written > 590 && written < 630, `${written} entries`);
});

Deno.test("a slow writer is never rejected while the held entries exceed the budget", async () => {
  const leader = new Leader(10_000);
  await leader.sendSnapshot();
  leader.log.isHoldOverBudget = true;
  for (; leader.nowMs < 5000; leader.nowMs += 50) {
    leader.catchUp.tick();
    leader.growTo(leader.core.lastIndex + 2);
    assert(!leader.catchUp.rejectsWrites, `at ${leader.nowMs} ms`);
  }
});

for (const [what, cause] of [["a slower disk", "hasSlowerDisk"], ["a full link", "isSaturated"]]) {
  Deno.test(`a follower with ${what} keeps its entries, but slows no write`, async () => {
    const leader = new Leader(100_000);
    await leader.sendSnapshot();
    leader.log.isHoldOverBudget = true;
    leader.catchUp.tick();
    leader.growTo(100);
    assert(leader.catchUp.rejectsWrites);
    leader[cause] = true;
    leader.catchUp.tick();
    leader.growTo(200);
    assertEquals([leader.log.held, leader.catchUp.rejectsWrites], [50, false]);
  });
}

Deno.test("read-ahead stops at its limit until the follower acknowledges entries", async () => {
  const leader = new Leader(100_000);
  leader.growTo(400);
  await leader.receive(MessageType.HeartbeatResponse);
  const first = sentIndexes(await leader.receive(MessageType.AppendResponse, { index: 5 }));
  assertEquals(first, inclusiveRange(6, first.at(-1)!));
  assert(first.length > 50 && first.length < 160, `${first.length} entries`);
  const next = sentIndexes(await leader.receive(MessageType.AppendResponse, { index: 90 }));
  assertEquals(next[0], first.at(-1)! + 1);
});

Deno.test("a long divergent suffix before the cache takes few round trips to find", async () => {
  const leader = new Leader();
  leader.growTo(1000);
  // The follower's entries after index 450 are from term 1. It is first probed at index 900.
  leader.snapshotAt(900);
  leader.firstOnDisk = 10;
  leader.snapshots.latest = { ...leader.snapshots.latest!, sizeBytes: 1e9 };
  await leader.receive(MessageType.HeartbeatResponse);
  leader.core.reportSnapshot(FOLLOWER, true);
  let [probe] = await leader.receive(MessageType.HeartbeatResponse);
  assertEquals(probe.index, 900);
  let rounds = 0;
  for (; probe.index > 450; rounds++) {
    const { index } = probe;
    const rejection = { reject: true, index, rejectHint: index, logTerm: 1 };
    [probe] = await leader.receive(MessageType.AppendResponse, rejection);
  }
  assert(rounds < 10 && probe.type === MessageType.Append, `${rounds} rounds`);
});
