// Tests the incremental parser of server-sent events.

import { assertEquals } from "@std/assert";
import { EventParser } from "../../../src/client/watches/sse.ts";

Deno.test("the event parser skips comments and unknown fields, and joins data lines", () => {
  const text = ": ping\n\nevent: a\n\nretry: 1\ndata:x\nodd\ndata:  y\nretry: 2\n\n";
  assertEquals(new EventParser().push(text), [{ event: "message", id: undefined, data: "x\n y" }]);
});

Deno.test("events are the same wherever their text is split", () => {
  const text = "watch: w\nevent: put\nid: 1\ndata: a:b\n\ndata:\n\nid: 3\ndata: unfinished\n";
  for (let at = 0; at <= text.length; at++) {
    const parser = new EventParser();
    assertEquals(
      [...parser.push(text.slice(0, at)), ...parser.push(text.slice(at))],
      [
        { event: "put", id: "1", data: "a:b", watch: "w" },
        { event: "message", id: undefined, data: "" },
      ],
    );
  }
});

Deno.test("blank lines and lines without a colon are skipped", () => {
  const events = new EventParser().push("\n\nidx\ndata: x\n\n");
  assertEquals(events, [{ event: "message", id: undefined, data: "x" }]);
});
