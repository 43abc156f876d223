// Tests that the tools which copy a cluster also copy its function libraries.

import { assertEquals, assertMatch } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { run } from "../../cli/terminal.ts";
import { LIBRARIES_KEY } from "../../../src/base/library_keys.ts";

function toLibrary(version: number, name = "version", library = name): string {
  return `#!lua name=${library}\nredis.register_function('${name}', function() return ${version} end)`;
}

Deno.test("a backup and kv follow carry function libraries, and no tool deletes one", async () => {
  const options = { nodes: 1, partitions: 2, redis: true };
  await using source = TestCluster.start(options);
  await using restored = TestCluster.start(options);
  await using followed = TestCluster.start(options);
  const clusters = [source, restored, followed];
  await Promise.all(clusters.map((cluster) => cluster.ready()));
  const [from, copy, to] = clusters.map(({ nodes }) => nodes[0].http);
  const clients = clusters.map(({ nodes }) => new Redis(nodes[0].redis.plain));
  const folder = await Deno.makeTempDir();
  const kv = async (words: string[], more = {}) => {
    const { code, err } = await run(words, more);
    assertEquals(code, 0, err);
    return err;
  };
  try {
    await clients[0].call("FUNCTION", "LOAD", toLibrary(1));
    await kv(["backup", `${folder}/file`, "--endpoints", from]);
    await kv(["restore", `${folder}/file`, "--endpoints", copy]);
    const follow = ["follow", from, to, "--state", `${folder}/state`];
    await kv(follow, {
      onStart: (send) => {
        const timer = setInterval(() => {
          if (readState(`${folder}/state`) === undefined) return;
          clearInterval(timer);
          send("SIGINT");
        }, 20);
      },
    });
    await clients[0].call("FUNCTION", "LOAD", "REPLACE", toLibrary(2));
    await kv([...follow, "--finish"]);
    const versions = clients.map((client) => client.call("FCALL", "version", 0));
    assertEquals(await Promise.all(versions), [2, 1, 2]);

    const onCopy = (...words: string[]) => kv([...words, "--endpoints", copy]);
    const callAll = (...names: string[]) =>
      Promise.all(names.map((name) => clients[1].call("FCALL", name, 0)));
    await clients[1].call("FUNCTION", "LOAD", toLibrary(3, "newer"));
    await onCopy("del", "--all");
    await onCopy("restore", `${folder}/file`);
    assertEquals(await callAll("version", "newer"), [1, 3]);

    // Version 0.6 exports and backs up all libraries as one record.
    const importSet = async (endpoint: string, version: number, ...names: string[]) => {
      const libraries = names.map((name) => (
        {
          name,
          code: toLibrary(version, name),
          functions: [{ name, description: null, flags: [] }],
        }
      ));
      const line = { key: LIBRARIES_KEY, value: JSON.stringify({ libraries }) };
      await Deno.writeTextFile(`${folder}/export`, JSON.stringify(line));
      await kv(["import", `${folder}/export`, "--format", "ndjson", "--endpoints", endpoint]);
    };
    await importSet(copy, 4, "version", "a");
    await importSet(copy, 5, "b");
    assertEquals(await callAll("version", "newer", "a", "b"), [4, 3, 4, 5]);
    await clients[0].call("FUNCTION", "FLUSH");
    await importSet(from, 6, "version", "a");
    await kv(["backup", `${folder}/old`, "--endpoints", from]);
    await onCopy("restore", `${folder}/old`, "--merge");
    assertEquals(await callAll("version", "newer", "a", "b"), [6, 3, 6, 5]);

    // A function has moved to another library since the backup.
    await clients[1].call("FUNCTION", "DELETE", "version");
    await clients[1].call("FUNCTION", "LOAD", toLibrary(7, "version", "z"));
    assertMatch(
      await onCopy("restore", `${folder}/old`, "--merge"),
      /left out the library "?version/,
    );
    assertEquals(await callAll("version"), [7]);
    assertMatch(await onCopy("restore", `${folder}/file`), /deleted the library "?z/);
    assertEquals(await callAll("version", "newer"), [1, 3]);

    await clients[2].call("FUNCTION", "FLUSH");
    await importSet(to, 8, "own");
    const { err } = await run(["follow", from, to, "--state", `${folder}/again`]);
    assertMatch(err, /not empty; delete its function libraries/);
  } finally {
    for (const client of clients) client.disconnect();
    await Deno.remove(folder, { recursive: true });
  }
});
