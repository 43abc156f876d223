// Checks the splitting of a response stream into lines.

import { assertEquals } from "@std/assert";
import { LineReader } from "../../../src/client/calls/batch_framing.ts";

function readLines(...chunks) {
  const lines = [];
  const reader = new LineReader((line) => lines.push(line));
  for (const chunk of chunks) reader.push(chunk);
  return lines;
}

Deno.test("the lines are the same wherever the stream is split, even inside a character", () => {
  const bytes = new TextEncoder().encode("a\n日é\n\nbc\nrest");
  for (let i = 0; i <= bytes.length; i++) {
    for (let j = i; j <= bytes.length; j++) {
      const chunks = [bytes.subarray(0, i), bytes.subarray(i, j), bytes.subarray(j)];
      assertEquals(readLines(...chunks), ["a", "日é", "", "bc"], `split at ${i} and ${j}`);
    }
  }
});

Deno.test("a line is delivered as soon as its line feed arrives", () => {
  const [letter, lineFeed] = [Uint8Array.of(97), Uint8Array.of(10)];
  assertEquals(readLines(letter, letter), []);
  assertEquals(readLines(letter, letter, lineFeed), ["aa"]);
});
