// Tests of waiting reads of a replica's watch history: what wakes them, and that a lagging replica
// repeats no events.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { WatchHub } from "../../../src/node/serving/watch_hub.ts";
import {
  eventsForPeer,
  isEstablished,
  LocalEvents,
  WatchSources,
} from "../../../src/node/routing/watch_source.ts";
import { Store, type WatchFilter, WHOLE_REVISION } from "../../../src/store/mod.ts";
import { encodeEventsResponse, readEventsRequest } from "../../../src/node/peer/watch_codec.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { openRequest } from "../../../src/node/peer/peer_codec.ts";
import { createStub, OVERLOADED, peek, responded } from "../doubles.ts";

import type { HostedData } from "../../../src/node/hosting/hosted_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** A fake replica that applies puts on request. */
class Replica {
  readonly store = new Store(undefined, NEWEST_LEVEL);
  index = 0;
  serving = true;
  readonly hub = new WatchHub(this.store, () => this.index);
  readonly hosted = {
    data: { hub: this.hub, replica: this.#view(), estimatedTimeMs: 0 },
  } as unknown as HostedData;

  #view() {
    // deno-lint-ignore no-this-alias
    const self = this;
    return {
      group: 1,
      get serving() {
        return self.serving;
      },
    };
  }

  put(key: string): void {
    const value = new Uint8Array([1]);
    this.store.applyEnvelope(this.index + 1, {
      timeMs: 0,
      command: { kind: "put", key, value, contentType: "application/octet-stream" },
    });
    this.index++;
  }

  after(revision: number, filter: WatchFilter = { kind: "prefix", prefix: "" }): LocalEvents {
    return new LocalEvents(
      this.hosted,
      { position: { revision, subIndex: WHOLE_REVISION }, filter },
      { defer: (run) => (queueMicrotask(run), { cancel() {} }) },
    );
  }
}

async function found(pending: LocalEvents): Promise<string[] | string> {
  const response = await pending.result;
  return response.ok
    ? response.events.map(({ key, revision }) => `${key}@${revision}`)
    : response.code;
}

Deno.test("a wait returns all matching changes of the batch that woke it", async () => {
  const replica = new Replica();
  const pending = replica.after(0, { kind: "prefix", prefix: "a" });
  for (const key of ["b", "a1", "b", "a2"]) replica.put(key);
  assertEquals(await found(pending), ["a1@2", "a2@4"]);
});

Deno.test("a read that resumes at the last change reaches the end of its revision", async () => {
  const replica = new Replica();
  replica.put("a");
  const query = { position: { revision: 1, subIndex: 0 }, filter: { kind: "prefix", prefix: "" } };
  const pending = new LocalEvents(replica.hosted, query, new VirtualClock());
  pending.nudge();
  assertEquals((await pending.result).position, { revision: 1, subIndex: WHOLE_REVISION });
});

Deno.test("a replica that lags behind its watcher does not repeat events", async () => {
  const replica = new Replica();
  replica.put("a");
  const pending = replica.after(3);
  for (const key of ["b", "c", "d", "e"]) replica.put(key);
  assertEquals(await found(pending), ["d@4", "e@5"]);
  const late = replica.after(6);
  replica.put("f");
  await Promise.resolve();
  replica.put("g");
  assertEquals(await found(late), ["g@7"]);
});

Deno.test("a wait reports its position, and nudge() ends it there", async () => {
  const replica = new Replica();
  const pending = replica.after(0, { kind: "key", key: "a" });
  assertEquals(pending.seen(), undefined);
  replica.put("b");
  assertEquals(pending.seen(), { revision: 1, subIndex: WHOLE_REVISION });
  pending.nudge();
  const response = await pending.result;
  assertEquals(response.ok && [response.events.length, response.position.revision], [0, 1]);
});

Deno.test("a wait ends when the replica is removed or its state is replaced", async () => {
  const replica = new Replica();
  const replaced = replica.after(0);
  replica.hub.replaced();
  assertEquals(await found(replaced), []);
  const closed = replica.after(0);
  replica.serving = false;
  replica.hub.close();
  assertEquals(await found(closed), "no-leader");
});

Deno.test("a cancelled wait leaves no waiter registered", () => {
  const replica = new Replica();
  const waits = ["a", "b", "b"].map((prefix) => replica.after(0, { kind: "prefix", prefix }));
  for (const wait of waits) wait.cancel();
  let listened = 0;
  const { store } = replica;
  const listen = store.listen.bind(store);
  store.listen = (listener) => {
    listened++;
    listen(listener);
  };
  replica.put("a");
  assertEquals(listened, 0);
});

Deno.test("a wait does not pass the changes in a snapshot that is not loaded yet", async () => {
  const replica = new Replica();
  const pending = replica.after(0);
  // A snapshot that a newer one supersedes advances the applied index, but not the state.
  replica.serving = false;
  replica.index = 10;
  assertEquals(pending.seen(), undefined);
  pending.nudge();
  const response = await pending.result;
  assertEquals(response.ok && response.position.revision, 0);
});

const FROM_START = {
  position: { revision: 0, subIndex: WHOLE_REVISION },
  filter: { kind: "prefix", prefix: "", documents: "all" },
};

Deno.test("a replica is established if it serves as a voter or an admitted read replica", () => {
  const rows = [
    [{ id: 1 }, true],
    [{ id: 1, serving: false }, false],
    [{ admitted: true, isOnReadReplica: true }, true],
    [{ admitted: false, isOnReadReplica: true }, false],
    [{ admitted: true, isOnReadReplica: false }, false],
  ];
  for (const [own, expected] of rows) {
    const replica = { id: 2, serving: true, configuration: { confState: { voters: [1] } }, ...own };
    assertEquals(isEstablished({ replica }), expected);
  }
});

Deno.test("a costly batch is returned in a later turn, and an incomplete one does not wait", async () => {
  for (const isCostly of [true, false]) {
    const [clock, replica] = [new VirtualClock(), new Replica()];
    replica.hub.read = () => ({ events: [], complete: false, isCostly });
    const { result } = new LocalEvents(replica.hosted, FROM_START, clock);
    assertEquals(await peek(result) === "pending", isCostly);
    await clock.advance();
    assertEquals((await peek(result)).events, []);
  }
});

Deno.test("a wait that has ended or was cancelled reports no position, and ignores a nudge", async () => {
  for (const isCancelled of [true, false]) {
    const replica = new Replica();
    const pending = replica.after(0, { kind: "key", key: "a" });
    assertEquals(pending.seen(), undefined);
    if (isCancelled) pending.cancel();
    replica.put("a");
    assertEquals(pending.seen(), undefined);
    pending.nudge();
    assertEquals(await peek(found(pending)), isCancelled ? "pending" : ["a@1"]);
  }
});

Deno.test("a peer's long poll ends with its first event or its time, and leaves no timer", async () => {
  for (const isChanged of [true, false]) {
    const [clock, replica] = [new VirtualClock(), new Replica()];
    const response = eventsForPeer(replica.hosted, FROM_START, 100, clock);
    if (isChanged) replica.put("a");
    else await clock.advance(100);
    assertEquals([(await peek(response)).events.length, clock.pendingMs], [Number(isChanged), []]);
  }
});

function startRemote({ node = "b", waits = false } = {}) {
  const request = createStub((_, body, budgetMs) => {
    const { reader } = openRequest(body);
    reader.u32();
    const { filter, waitMs } = readEventsRequest(reader);
    return [filter.documents, waitMs, budgetMs];
  });
  const nextChange = createStub();
  const deps = {
    clock: new VirtualClock(),
    hosting: { following: () => {} },
    leaders: { replicaElsewhere: () => node ?? undefined, nextChange },
    transport: { request },
    wal: { diskSlow: false },
  };
  return { request, nextChange, result: new WatchSources(deps).read(1, FROM_START, waits).result };
}

Deno.test("a remote poll asks for documents, and waits only if told to", () => {
  assertEquals(startRemote().request.open(), [["all", 0, 2000]]);
  assertEquals(startRemote({ waits: true }).request.open(), [[undefined, 10_000, 12_000]]);
});

Deno.test("a remote poll returns events and a lost history, and otherwise pauses and fails", async () => {
  for (const response of [{ ok: true, events: [] }, failure("history-gone", "none", "gone")]) {
    const { request, result } = startRemote();
    await request.answer(responded(encodeEventsResponse(response)));
    assertEquals(await peek(result), response);
  }
  for (const call of [responded(encodeEventsResponse(OVERLOADED)), { kind: "unknown" }, null]) {
    const { request, nextChange, result } = startRemote({ node: call && "b" });
    if (call !== null) await request.answer(call);
    assertEquals([await peek(result), nextChange.open()], ["pending", [[200]]]);
    await nextChange.answer(undefined);
    assertEquals((await peek(result)).code, "no-leader");
  }
});
