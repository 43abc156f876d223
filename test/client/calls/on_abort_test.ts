// Checks the abort listener that all calls with one signal share.

import { assertEquals } from "@std/assert";
import { onAbort } from "../../../src/client/calls/on_abort.ts";
import { countedSignal } from "../stubs.ts";

Deno.test("callbacks share one abort listener, which is removed with the last of them", () => {
  const { signal, abort, listeners } = countedSignal();
  const called: string[] = [];
  const [forgetA, forgetB] = ["a", "b"].map((name) => onAbort(signal, () => called.push(name)));
  forgetA();
  assertEquals(listeners(), 1);
  forgetB();
  assertEquals(listeners(), 0);
  onAbort(signal, () => called.push("c"));
  abort();
  assertEquals(called, ["c"]);
});

Deno.test("an abort runs each registered callback once, in order", () => {
  const { signal, abort } = countedSignal();
  const called = [];
  const [, forgetB] = ["a", "b", "c"].map((name) => onAbort(signal, () => called.push(name)));
  forgetB();
  abort();
  assertEquals(called, ["a", "c"]);
});

Deno.test("the listener is added once and removed once, and not at all after it has run", () => {
  for (const [isAborted, expected] of [[false, ["add", "remove"]], [true, ["add"]]]) {
    const events = [];
    let notify;
    const signal = {
      addEventListener(_, listener) {
        events.push("add");
        notify = listener;
      },
      removeEventListener: () => events.push("remove"),
    };
    const forgets = [onAbort(signal, () => {}), onAbort(signal, () => {})];
    if (isAborted) notify.call(signal);
    for (const forget of [...forgets, ...forgets]) forget();
    assertEquals(events, expected);
  }
});
