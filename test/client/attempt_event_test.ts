// Checks the event that the `onAttempt` hook receives.

import { assertEquals } from "@std/assert";
import { buildAttemptEvent } from "../../src/client/attempt_event.ts";
import { callResponse } from "./stubs.ts";

Deno.test("an event has a code only if the attempt failed", () => {
  const request = { method: "GET", route: "/key", partition: 1 };
  const cases = [
    [callResponse({}), undefined, { status: 200 }],
    [callResponse({ code: "not-found" }, 404), undefined, { status: 404 }],
    [callResponse({ code: "no-leader" }, 503), undefined, { status: 503, code: "no-leader" }],
    [undefined, new RangeError("far"), { status: 0, code: "RangeError" }],
    [undefined, 7, { status: 0, code: "7" }],
  ];
  for (const [response, error, fields] of cases) {
    const event = buildAttemptEvent({ request }, { url: "http://a" }, 2, 30, response, error);
    assertEquals(event, { ...request, url: "http://a", attempt: 2, durationMs: 30, ...fields });
  }
});
