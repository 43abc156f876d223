// Idle Redis connections must leave a node the file descriptors that its storage and probes need.

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { DenoNetwork } from "../../src/platform/deno/mod.ts";
import { TestClient } from "../redis/client.ts";
import { isReady } from "../../scripts/support/cluster.ts";

const MAIN = fileURLToPath(new URL("../../src/main.ts", import.meta.url));
const OPEN_FILES_MAX = 128;

Deno.test("a node rejects Redis clients before they take its last file descriptors", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-files-" });
  const [http, peer, redis, strict] = freePorts(4).map((port) => `127.0.0.1:${port}`);
  const node = ["run", "--quiet", ...checkoutFlags(), "-A", MAIN, "--name", "n1"];
  node.push("--data", `${dir}/n1`, "--http", http, "--peer", peer, "--lifeline", "stdin");
  node.push("--redis", redis, "--redis-cluster", strict, "--partitions", "1");
  const child = new Deno.Command("sh", {
    args: ["-c", `ulimit -n ${OPEN_FILES_MAX}; exec "$0" "$@"`, Deno.execPath(), ...node],
    stdin: "piped",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const log = new Response(child.stderr).text();
  const clients: TestClient[] = [];
  const connect = async (address: string) => {
    clients.push(new TestClient(await new DenoNetwork().dial(address, 10_000)));
    return clients.at(-1)!;
  };
  try {
    await until("the node is ready", 60_000, () => isReady(http));
    const writer = await connect(redis);
    await writer.call("PING");
    for (let i = 0; i < OPEN_FILES_MAX; i++) await connect(redis);
    const silence = Promise.withResolvers<string>();
    const timer = setTimeout(() => silence.resolve("no reply"), 20_000);
    const reply = clients.at(-1)!.reply().catch((error) => error.message);
    const rejection = await Promise.race([reply, silence.promise]);
    clearTimeout(timer);
    assertEquals(rejection, "ERR max number of clients reached");
    assertEquals(await writer.call("SET", "a", "v"), "OK");
    assertEquals(await (await fetch(`http://${http}/key/a?raw`)).text(), "v");
    for (const client of clients.splice(0)) client.close();
    await until(
      "clients are admitted again",
      20_000,
      async () => await (await connect(strict)).call("PING").catch(() => undefined),
    );
  } finally {
    for (const client of clients) client.close();
    await child.stdin.close();
    const { code } = await child.status;
    const text = await log;
    Deno.removeSync(dir, { recursive: true });
    assertEquals(code, 0, text);
  }
});
