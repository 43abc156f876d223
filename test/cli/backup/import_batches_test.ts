// Tests that `kv import` keeps its checkpoint and its counts while it parses ahead of its writes.

import { assertEquals, assertMatch } from "@std/assert";
import { BULK_COUNT_MIN } from "../../../src/base/limits.ts";
import { run } from "../terminal.ts";
import { Folder, LoopbackCluster, seen } from "./loopback_cluster.ts";

const COUNT = 2 * BULK_COUNT_MIN + 10;

/** Returns a line for each key, and after each hundredth a line whose key has expired. */
function createLines(): string[] {
  return Array.from({ length: COUNT }, (_, i) => [
    JSON.stringify({ key: `k${i}`, value: "é" }),
    ...i % 100 === 0 ? [JSON.stringify({ key: `old${i}`, value: "", expiresAt: 1e12 })] : [],
  ]).flat();
}

for (
  const [fault, bad] of Object.entries({
    "a rejected write": '{"key":"bad","value":"{","encoding":"json"}',
    "an invalid line": '{"key":"bad"}',
    "a lone surrogate": '{"key":"bad","value":"\\ud800"}',
  })
) {
  Deno.test(`an import stops at ${fault} in its second batch, and resumes`, async () => {
    using folder = new Folder();
    await using target = new LoopbackCluster("target");
    const file = folder.file("keys.ndjson");
    const position = BULK_COUNT_MIN + 100;
    const load = (line: string, ...flags: string[]) => {
      Deno.writeTextFileSync(file, createLines().toSpliced(position, 0, line).join("\n"));
      return run(["import", file, "-e", target.url, ...flags]);
    };
    const failed = await load(bad);
    assertEquals(failed.code, 1);
    assertMatch(failed.err, new RegExp(`--resume[^]*Line ${position + 1}\\b`));
    assertEquals(seen(target).has(`k${COUNT - 1}`), false);
    const { code, err } = await load('{"key":"good","value":""}', "--resume");
    assertEquals([code, seen(target).size], [0, COUNT + 1], err);
    assertMatch(err.replaceAll(",", ""), new RegExp(`imported ${COUNT + 1} keys`));
    assertMatch(err, new RegExp(`left out ${Math.ceil(COUNT / 100)} keys`));
  });
}
