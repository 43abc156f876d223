// Runs a single-node cluster inside the test's process, with real files and sockets. Such nodes share
// their compiled code, so each costs a fraction of a process. A test cannot kill one.

import { isReady } from "../../scripts/support/cluster.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import { readFlags } from "../../src/main.ts";
import { createDenoPlatform } from "../../src/platform/deno/mod.ts";
import { runNode } from "../../src/run.ts";

/** Starts an empty node with default flags, and waits until it is ready. */
export async function startInlineNode(dataDir: string, partitions: number) {
  const [http, peer] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const flags = { name: "n1", data: dataDir, http, peer, partitions };
  const { config } = readFlags(Object.entries(flags).map(([name, value]) => `--${name}=${value}`));
  const platform = createDenoPlatform({ dataDir, logLevel: "error", name: flags.name });
  const { stop } = await runNode({ ...config, secret: new Uint8Array(0) }, platform);
  await until("the node is ready", 60_000, () => isReady(http));
  return { http, [Symbol.asyncDispose]: stop };
}
