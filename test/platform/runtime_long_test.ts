// Pins the undocumented behaviour of Deno and V8 on which a node relies, so that an upgrade shows
// what has changed. `docs/internals/runtime.md` lists all such assumptions.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { once } from "node:events";
import { connect } from "node:http2";
import { NODE_V8_FLAGS } from "../../scripts/support/node_flags.ts";
import { until } from "../../scripts/support/wait.ts";
import { HTTP2_STREAMS } from "../../src/kv_connect/connection_streams.ts";
import { keepKnownV8Flags } from "../../src/local/v8_flags.ts";
import { DenoHttpServer } from "../../src/platform/deno/mod.ts";

const PLATFORM = import.meta.resolve("../../src/platform/deno/mod.ts");
const ON_LINUX = { ignore: Deno.build.os !== "linux" };

/** Returns the result of a function in a process with a node's flags and few file descriptors. */
async function runInProcess(run) {
  const options = { dataDir: Deno.makeTempDirSync(), logLevel: "error", name: "n" };
  const script = `import { createDenoPlatform } from "${PLATFORM}";
    console.log(JSON.stringify(await (${run})(createDenoPlatform(${JSON.stringify(options)}))));`;
  const deno = [Deno.execPath(), "eval", "--ext=js", NODE_V8_FLAGS, script];
  const { success, stdout, stderr } = await new Deno.Command("sh", {
    args: ["-c", 'ulimit -n 128; exec "$0" "$@"', ...deno],
    signal: AbortSignal.timeout(60_000),
  }).output();
  Deno.removeSync(options.dataDir, { recursive: true });
  assert(success, new TextDecoder().decode(stderr));
  return JSON.parse(new TextDecoder().decode(stdout));
}

Deno.test("the sizes of the runtime and its connections were measured on this Deno", () => {
  assertMatch(Deno.version.deno, /^2\.9\./, "measure them again: see docs/internals/runtime.md");
});

Deno.test("V8 knows all flags of a node, and a launcher leaves out any others", () => {
  assertEquals(keepKnownV8Flags(`${NODE_V8_FLAGS},--no-retired-feature,--expose=1`), NODE_V8_FLAGS);
});

Deno.test("each kind of collection frees garbage at once", ON_LINUX, async () => {
  const sizes = await runInProcess(({ process }) =>
    ["young", "quick", "thorough"].map((effort) => {
      process.releaseMemory("thorough");
      const leanBytes = process.heapBytes();
      // The heap's size varies by some 200 KB. Many small objects would start a collection.
      (() => new Array(1_000_000).length)();
      const garbageBytes = process.heapBytes() - leanBytes;
      if (effort === "young") process.releaseYoungMemory();
      else process.releaseMemory(effort);
      return { garbageBytes, keptBytes: process.heapBytes() - leanBytes };
    })
  );
  for (const { garbageBytes, keptBytes } of sizes) {
    assert(garbageBytes > 3e6 && keptBytes < garbageBytes / 2, JSON.stringify(sizes));
  }
});

Deno.test(
  "a process without free descriptors measures and trims its memory",
  ON_LINUX,
  async () => {
    const { exhaustedBytes, trimmedBytes } = await runInProcess(async ({ process }) => {
      // The buffers that stay keep the allocator from returning the others by itself.
      const buffers = Array.from({ length: 2000 }, () => new Uint8Array(50_000).fill(1));
      globalThis.kept = buffers.splice(0).filter((_, i) => i % 20 === 0);
      await new Promise((resolve) => setTimeout(resolve));
      process.releaseMemory("quick");
      const beforeBytes = process.memoryBytes();
      const files = [];
      try {
        for (;;) files.push(Deno.openSync("/dev/null"));
      } catch {
        // No descriptor is left.
      }
      const exhaustedBytes = process.memoryBytes();
      process.trimMemory();
      for (const file of files) file.close();
      for (let i = 0; i < 1000 && beforeBytes - process.memoryBytes() < 50e6; i++) {
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      return { exhaustedBytes, trimmedBytes: beforeBytes - process.memoryBytes() };
    });
    assert(exhaustedBytes > 0 && trimmedBytes > 40e6, `${exhaustedBytes} ${trimmedBytes}`);
  },
);

Deno.test(
  "clients that take every free descriptor leave the reserve to storage",
  ON_LINUX,
  async () => {
    const names = await runInProcess(({ disk }) => {
      const sockets = [];
      for (let i = 0; i < 10; i++) {
        disk.open(`file${i}`, { create: true });
        try {
          for (;;) sockets.push(Deno.openSync("/dev/null"));
        } catch {
          // No descriptor is left.
        }
      }
      const names = disk.list("");
      for (const socket of sockets) socket.close();
      return names;
    });
    assertEquals(names.length, 10);
  },
);

Deno.test("an HTTP/2 connection has as many streams as Deno KV counts on, and no Host", async () => {
  const listener = await new DenoHttpServer()
    .listen("127.0.0.1:0", ({ headers }) => new Response(String(headers.has("host"))));
  const session = connect(`http://${listener.address}`);
  const [{ maxConcurrentStreams }] = await once(session, "remoteSettings");
  const [hasHost] = await once(session.request().end().setEncoding("utf8"), "data");
  session.destroy();
  await listener.shutdown(1000);
  assertEquals([maxConcurrentStreams, hasHost], [HTTP2_STREAMS, "false"]);
});

Deno.test("the server ends a stream whose client has left before the response", async () => {
  const [arrived, left, cancelled] = Array.from({ length: 3 }, () => Promise.withResolvers());
  let completed;
  const listener = await new DenoHttpServer().listen("127.0.0.1:0", async (_, __, delivery) => {
    completed = delivery.completed.catch(() => {});
    arrived.resolve();
    await left.promise;
    const start = (controller) => controller.enqueue(Uint8Array.of(1));
    return new Response(new ReadableStream({ start, cancel: cancelled.resolve }));
  });
  const connection = await Deno.connect({ port: Number(listener.address.split(":")[1]) });
  await connection.write(new TextEncoder().encode("GET / HTTP/1.1\r\nhost: a\r\n\r\n"));
  await arrived.promise;
  left.resolve(connection.close());
  let isOver = false;
  Promise.all([cancelled.promise, completed]).then(() => isOver = true);
  await until("the stream has ended", 10_000, () => isOver).finally(() => listener.shutdown(0));
});
