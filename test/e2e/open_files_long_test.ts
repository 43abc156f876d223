// Tests that a real node survives when client connections exhaust its file descriptor limit.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { isReady } from "../../scripts/support/cluster.ts";

const MAIN = fileURLToPath(new URL("../../src/main.ts", import.meta.url));
/** Descriptor limit for the node, which uses about 30 when idle and reserves 32 more. */
const OPEN_FILES_MAX = 100;

Deno.test("a node out of file descriptors rejects new connections, serves existing ones and recovers", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-files-" });
  const [http, peer] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const node = ["run", "--quiet", ...checkoutFlags(), "-A", MAIN, "--name", "n1"];
  node.push("--data", `${dir}/n1`, "--http", http!, "--peer", peer!, "--lifeline", "stdin");
  const child = new Deno.Command("sh", {
    args: ["-c", `ulimit -n ${OPEN_FILES_MAX}; exec "$0" "$@"`, Deno.execPath(), ...node],
    stdin: "piped",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const log = new Response(child.stderr).text();
  const connections: Deno.Conn[] = [];
  try {
    await until("the node is ready", 30_000, () => isReady(http!));
    const port = Number(http!.split(":")[1]);
    for (let i = 0; i < 2 * OPEN_FILES_MAX; i++) {
      const connection = await Deno.connect({ hostname: "127.0.0.1", port }).catch(() => undefined);
      if (connection === undefined) break;
      connections.push(connection);
    }
    const [first] = connections;
    await first!.write(
      new TextEncoder().encode("GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n"),
    );
    const response = new Uint8Array(1000);
    const length = await first!.read(response);
    assert(new TextDecoder().decode(response.subarray(0, length ?? 0)).startsWith("HTTP/1.1 200"));
    for (const connection of connections.splice(0)) connection.close();
    const status = await until("the node accepts connections again", 10_000, async () => {
      const url = `http://${http}/key/a`;
      const put = await fetch(url, { method: "PUT", body: "v" }).catch(() => undefined);
      await put?.body?.cancel();
      return put?.status;
    });
    assertEquals(status, 201);
  } finally {
    for (const connection of connections) connection.close();
    await child.stdin.close();
    const { code } = await child.status;
    const text = await log;
    Deno.removeSync(dir, { recursive: true });
    assertEquals(code, 0, text);
    assert(text.includes("failed to accept a connection"), text);
  }
});
