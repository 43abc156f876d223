// Runs the "Try it" column of the README in its order, and checks that each row shows its feature.

import { assertEquals } from "@std/assert";
import { sleep } from "../../scripts/support/wait.ts";
import type { Terminal } from "./terminal.ts";

const WRITE_INTERVAL_MS = 200;

type Run = (output: string, exitCode?: number) => Promise<void>;

/** Checks of the output, by feature. A check gets a function for each command of its row. */
const CHECKS: Record<string, (runs: Run[], terminal: Terminal) => Promise<void>> = {
  "HTTP API on Hono": ([run]) => run("… GET /key/:key …"),
  async Watches([run], { address }) {
    let hasEnded = false;
    const watching = run("put … room/1 …").finally(() => hasEnded = true);
    const write = async () => {
      for (; !hasEnded; await sleep(WRITE_INTERVAL_MS)) {
        await (await fetch(`http://${address}/key/room/1`, { method: "PUT", body: "v" })).text();
      }
    };
    await Promise.all([watching, write()]);
  },
  async "Compare-and-set"([run]) {
    await run("created …");
    await run("", 4);
  },
  "TTLs": ([run]) => run("created …"),
  "Range scans": ([run]) => run("KEY REVISION EXPIRES VALUE room/14 1 - bob room/15 … eve"),
  async "Compression with zstd"([put, head]) {
    await put("created …");
    await head("… content-encoding: zstd …");
  },
  "Write-ahead log and snapshots": ([run]) => run("… snapshot 1, entries 2..3 …"),
  "Failure detection by gossip": ([run]) => run("… GOSSIP … alive …"),
  "History checker": ([run]) => run("…: linearizable …"),
};

/** Adapts a command so that it terminates. */
function adapt(command: string): string {
  return command.replace(/^kv /, "deno task kv ").replace(/.* watch .*/, "$& --limit 1");
}

/** Returns whether a command reads a log that is being written, and so may fail at first. */
const isRepeated = (command: string) => command.includes(" wal:inspect ");

const read = (page: string) => Deno.readTextFileSync(new URL(`../../${page}`, import.meta.url));

/** Returns whether the first tutorial runs a row's command, so that it need not run twice. */
function isInTutorial(cell: string): boolean {
  return read("docs/tutorials/first-cluster.md").includes(`\n$ ${cell.split("`")[1]}\n`);
}

export async function tryFeatures(terminal: Terminal): Promise<void> {
  const table = /^\| Feature +\| Try it .*\n.*\n((?:\|.*\n)+)/m.exec(read("README.md"))![1];
  const rows = [...table.matchAll(/^\| \[(.+?)\].*?\|(.*)/gm)]
    .filter(([, , cell]) => !isInTutorial(cell));
  assertEquals(rows.map(([, feature]) => feature), Object.keys(CHECKS));
  for (const [, feature, cell] of rows) {
    const runs = [...cell.matchAll(/`(.+?)`/g)].map(([, command]): Run => (output, exitCode = 0) =>
      terminal.perform({
        command: adapt(command),
        exitCode,
        output,
        isRepeated: isRepeated(command),
      })
    );
    await CHECKS[feature](runs, terminal);
  }
}
