// Tests that the tools which copy a cluster also copy its function libraries.

import { assertEquals } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { readState } from "../../../src/cli/transfer/resume_file.ts";
import { run } from "../../cli/terminal.ts";

function toLibrary(version: number): string {
  return `#!lua name=l\nredis.register_function('version', function() return ${version} end)`;
}

Deno.test("a backup and kv follow carry function libraries", async () => {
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
  } finally {
    for (const client of clients) client.disconnect();
    await Deno.remove(folder, { recursive: true });
  }
});
