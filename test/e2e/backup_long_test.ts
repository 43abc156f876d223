// End-to-end backup of three nodes with four partitions under writes, restored into one node with
// eight partitions. Both commands are killed partway and resumed.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { sleep, until } from "../../scripts/support/wait.ts";
import { TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { run } from "../cli/terminal.ts";

const KEYS = 6000;
const BATCH = 500;
const CLI = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));

async function load(node: TestNode): Promise<void> {
  const value = "v".repeat(1000);
  for (let first = 0; first < KEYS; first += BATCH) {
    const operations = Array.from({ length: BATCH }, (_, i) => ({
      op: "put",
      key: `key${first + i}`,
      value: `${value}${first + i}`,
      ...(i % 10 === 0 ? { ttl: 36_000 } : {}),
    }));
    await until("a batch is written", 30_000, async () => {
      const response = await fetch(`http://${node.http}/batch`, {
        method: "POST",
        headers: { "content-type": "application/json", "pontoon-timeout-ms": "20000" },
        body: JSON.stringify({ operations }),
      });
      await response.body?.cancel();
      return response.ok;
    });
  }
}

/** Background load of puts, deletes and cross-partition transfers. */
class Writer {
  #stopping = false;
  readonly #done: Promise<void>;
  count = 0;

  constructor(nodes: readonly TestNode[]) {
    this.#done = this.#run(nodes);
  }

  async #run(nodes: readonly TestNode[]): Promise<void> {
    for (let i = 0; !this.#stopping; i++) {
      const url = `http://${nodes[i % nodes.length].http}/key/key${(i * 7919) % (KEYS + 500)}`;
      const method = i % 5 === 0 ? "DELETE" : "PUT";
      const response = await fetch(url, { method, body: method === "PUT" ? `new${i}` : undefined });
      await response.body?.cancel();
      const then = [
        { op: "increment", key: "account/a", by: i },
        { op: "increment", key: `account/${i % 7}`, by: -i },
      ];
      const transfer = await fetch(`http://${nodes[i % nodes.length].http}/txn`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ then }),
      });
      await transfer.body?.cancel();
      this.count++;
      await sleep(20);
    }
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#done;
  }
}

/** Runs a CLI process and kills it once `isTime` is true. Returns false if it succeeded first. */
async function killed(args: readonly string[], isTime: () => boolean): Promise<boolean> {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--no-prompt", ...checkoutFlags(), "-A", CLI, ...args],
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  let ended = false;
  child.status.then(() => ended = true);
  await until("the command has made some progress", 60_000, () => ended || isTime());
  try {
    child.kill("SIGKILL");
  } catch {
    // The process has already exited.
  }
  return !(await child.status).success;
}

function sizeOf(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch {
    return 0;
  }
}

function restoredCount(path: string): number {
  try {
    return JSON.parse(Deno.readTextFileSync(path)).count;
  } catch {
    return 0;
  }
}

Deno.test("a killed and resumed backup under writes restores into a cluster of another size", async () => {
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-backup-" });
  try {
    await using source = TestCluster.start({ nodes: 3, partitions: 4 });
    await source.ready();
    await load(source.nodes[0]);
    const from = ["-e", source.nodes.map(({ http }) => http).join(",")];
    const file = `${folder}/a.kvb`;
    const writer = new Writer(source.nodes);
    const wasKilled = await killed(
      ["backup", file, "--parallel", "1", ...from],
      () => sizeOf(file) > 1_000_000,
    );
    const end = await run(["backup", file, wasKilled ? "--resume" : "--force", ...from]);
    assertEquals(end.code, 0, end.err);
    await until("every account has a transfer", 60_000, () => writer.count >= 7);
    await writer.stop();

    await using target = TestCluster.start({ nodes: 1, partitions: 8 });
    await target.ready();
    const into = ["-e", target.nodes[0].http];
    const cutOff = await killed(
      ["restore", file, ...into],
      () => restoredCount(`${file}.restored`) > 0,
    );
    if (cutOff) {
      const restored = await run(["restore", file, "--resume", ...into]);
      assertEquals(restored.code, 0, restored.err);
    }
    const verified = await run(["verify", file, "--cluster", "-o", "json", ...into]);
    assertEquals(verified.code, 0, verified.err);
    const accounts = await fetch(`http://${target.nodes[0].http}/keys?prefix=account/`);
    const balances = (await accounts.json()).keys.map(({ value }: { value: string }) => +value);
    assertEquals([balances.length, balances.reduce((a: number, b: number) => a + b)], [8, 0]);
    const { partitions, content } = JSON.parse(verified.out);
    assertEquals(partitions.length, 4);
    assert(content.lasting.count > KEYS / 2 && content.expiring.count > 0);
    assertEquals((await run(["restore", file, ...into])).code, 4, "the target is no longer empty");
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});
