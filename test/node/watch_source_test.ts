// Tests of waiting reads of a replica's watch history: what wakes them, and that a lagging replica
// repeats no events.

import { assertEquals } from "@std/assert";
import type { HostedData } from "../../src/node/hosting/hosted_replica.ts";
import { WatchHub } from "../../src/node/hosting/watch_hub.ts";
import { LocalEvents } from "../../src/node/routing/watch_source.ts";
import { Store, type WatchFilter, WHOLE_REVISION } from "../../src/store/mod.ts";

/** A fake replica that applies puts on request. */
class Replica {
  readonly store = new Store();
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
    return new LocalEvents(this.hosted, {
      position: { revision, subIndex: WHOLE_REVISION },
      filter,
    }, { defer: (run) => (queueMicrotask(run), { cancel() {} }) });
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
