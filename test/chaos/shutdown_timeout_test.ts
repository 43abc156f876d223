// Tests of the shutdown watchdog.

import { assertRejects } from "@std/assert";
import { bounded } from "../../chaos/run/shutdown_timeout.ts";

Deno.test("bounded() resolves or rejects with its task", async () => {
  await bounded(undefined, "nothing", () => false);
  await bounded(Promise.resolve(1), "a part", () => false);
  await assertRejects(
    () => bounded(Promise.reject(new Error("broken")), "a part", () => false),
    Error,
    "broken",
  );
});

Deno.test("bounded() rejects, naming the task, if the task outlives the stop request", async () => {
  await assertRejects(
    () => bounded(new Promise(() => {}), "the clients", () => true, 1),
    Error,
    "the clients did not end within 0.001 s",
  );
});
