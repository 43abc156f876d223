// Tests of which waiters a change wakes, and of the positions that reads of the history report.

import { assertEquals } from "@std/assert";
import { WatchHub } from "../../../src/node/serving/watch_hub.ts";
import { COLLECTION_MARKER, WHOLE_REVISION } from "../../../src/store/mod.ts";

const after = (revision, subIndex = WHOLE_REVISION) => ({ revision, subIndex });
const key = (key) => ({ kind: "key", key });
const prefix = (prefix) => ({ kind: "prefix", prefix });

function createHub() {
  const store = { listen: (listener) => store.listener = listener, documentSizeBytesMax: 1e6 };
  const hub = new WatchHub(store, () => 5);
  const woken = [];
  const wait = (name, filter) => {
    const waiter = { filter, wake: (from) => woken.push([name, from]) };
    hub.wait(waiter);
    return waiter;
  };
  /** Applies a change, and returns the names of the waiters that it wakes. */
  const change = (key) => {
    store.listener?.({ key, revision: 6, subIndex: 0 });
    return woken.splice(0).map(([name]) => name);
  };
  return { store, hub, woken, wait, change };
}

Deno.test("a change wakes the waiters of its key and of its prefixes once", () => {
  const { store, wait, change } = createHub();
  for (const name of ["first", "second"]) wait(name, key("ab"));
  for (const text of ["", "ab", "ac", "abc"]) wait(text, prefix(text));
  wait("longer", key("abc"));
  assertEquals([change("ab"), change("ab")], [["first", "second", "", "ab"], []]);
  assertEquals([change("abc"), change("ac")], [["longer", "abc"], ["ac"]]);
  assertEquals(store.listener, undefined);
  wait("again", prefix("ab"));
  assertEquals(change("abd"), ["again"]);
});

Deno.test("a waiter resumes just before the change that woke it", () => {
  for (const [subIndex, from] of [[0, after(5)], [2, after(6, 1)]]) {
    const { store, woken, wait } = createHub();
    wait("w", key("k"));
    store.listener({ key: "k", revision: 6, subIndex });
    assertEquals(woken, [["w", from]]);
  }
});

Deno.test("cancelling a waiter, even twice, leaves the others waiting", () => {
  const { hub, wait, change } = createHub();
  const cancelled = [wait("shared", key("a")), wait("alone", key("b")), wait("last", prefix("x"))];
  wait("key", key("a"));
  wait("prefix", prefix("c"));
  for (const waiter of [...cancelled, ...cancelled]) hub.cancel(waiter);
  assertEquals([..."bxca"].map(change), [[], [], ["prefix"], ["key"]]);
});

Deno.test("a replaced state wakes all waiters once, and a closed hub also the later ones", () => {
  const { store, hub, woken, wait, change } = createHub();
  wait("key", key("a"));
  wait("prefix", prefix("a"));
  hub.replaced();
  assertEquals(
    [woken.splice(0), store.listener],
    [[["key", undefined], ["prefix", undefined]], undefined],
  );
  wait("new", prefix("a"));
  assertEquals(change("a"), ["new"]);
  wait("before", key("a"));
  hub.close();
  wait("after", key("a"));
  assertEquals(woken, [["before", undefined], ["after", undefined]]);
});

Deno.test("a read reaches the head or where the history stopped, and never goes back", () => {
  const rows = [[1, undefined, after(5), true], [9, undefined, after(9), true]];
  for (const [revision, resume, position, complete] of [...rows, [1, after(3), after(3), false]]) {
    const { store, hub } = createHub();
    store.history = () => ({ events: [], resume });
    const batch = hub.read({ position: after(revision), filter: key("k") });
    assertEquals(batch, { events: [], position, complete });
  }
});

Deno.test("a collection without a known version is shown as a bare marker", () => {
  const { store, hub } = createHub();
  const values = ["inline", { long: "edits" }];
  store.history = () => ({ events: values.map((value) => ({ value })) });
  store.versionAfter = () => undefined;
  const read = (documents) => hub.read({ position: after(0), filter: { documents } }).events;
  assertEquals(read("all"), [{ value: "inline" }, { value: COLLECTION_MARKER }]);
  assertEquals(read(undefined)[1].value, values[1]);
});
