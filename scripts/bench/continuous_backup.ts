// Measures the peak memory of an encrypted `kv backup --continuous` to SeaweedFS, and the age of the
// last restorable point under writes. Linux only.
//
//   deno task bench continuous-backup [--mib 2048] [--value-kib 256] [--seconds 30]

import { randomBytes } from "node:crypto";
import { fileURLToPath } from "node:url";
import { processIo } from "../../src/cli/io.ts";
import { runCommandLine } from "../../src/cli/program.ts";
import { connect } from "../../src/client/mod.ts";
import { peakResidentBytes, TestCluster } from "../support/cluster.ts";
import { checkoutFlags } from "../support/lock_file.ts";
import { startSeaweed } from "../support/seaweed.ts";
import { sleep } from "../support/wait.ts";
import { readFlags } from "./support/flags.ts";
import { printTable } from "./support/report.ts";

const CLI = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
/** The flags of `pontoon-backup.service`. */
const V8_FLAGS = "--v8-flags=--max-semi-space-size=2";
const REPOSITORY = "s3://backups/bench";
const MIB = 1024 * 1024;
const WRITERS = 8;
const SAMPLE_INTERVAL_MS = 250;

/** Returns the output of `kv backups`. */
async function list(
  env: Readonly<Record<string, string>>,
): Promise<{ ageMs?: number; generations: { sizeBytes: number }[] }> {
  const io = processIo();
  let text = "";
  const out = { ...io.out, write: (data: string | Uint8Array) => void (text += data) };
  await runCommandLine(["backups", REPOSITORY, "-o", "json"], {
    ...io,
    out,
    env: (name) => env[name],
  });
  return JSON.parse(text);
}

const flags = readFlags({ mib: 2048, "value-kib": 256, seconds: 30 });
await using cluster = TestCluster.start({ nodes: 1, partitions: 8 });
await using s3 = await startSeaweed();
await cluster.ready();
const [{ http }] = cluster.nodes;
await using kv = await connect([http], { timeoutMs: 60_000 });
const value = new Uint8Array(randomBytes(flags["value-kib"] * 1024));
let left = Math.ceil(flags.mib * MIB / value.length);
await Promise.all(Array.from({ length: WRITERS }, async () => {
  while (left > 0) await kv.set(`key/${left--}`, value);
}));
const keyFile = `${cluster.dir}/backup.key`;
Deno.writeFileSync(keyFile, randomBytes(32));
const startedMs = performance.now();
await using tool = new Deno.Command(Deno.execPath(), {
  args: [
    ...[
      "run",
      "--quiet",
      V8_FLAGS,
      ...checkoutFlags(),
      "-A",
      CLI,
      "backup",
      REPOSITORY,
      "--continuous",
    ],
    ...["--key-file", keyFile, "-e", http],
  ],
  env: { ...s3.env },
  stdin: "null",
}).spawn();
while ((await list(s3.env)).ageMs === undefined) {
  // This also fails if the tool has exited.
  peakResidentBytes(tool.pid);
  await sleep(1000);
}
const baseMs = performance.now() - startedMs;
const agesMs: number[] = [];
for (const untilMs = performance.now() + flags.seconds * 1000; performance.now() < untilMs;) {
  await kv.increment("counter");
  agesMs.push((await list(s3.env)).ageMs!);
  await sleep(SAMPLE_INTERVAL_MS);
}
printTable([{
  "stored MiB": Math.round((await list(s3.env)).generations[0].sizeBytes / MIB),
  "base s": Math.round(baseMs / 1000),
  "peak MiB": Math.round(peakResidentBytes(tool.pid) / MIB),
  "mean age s": (agesMs.reduce((sum, ms) => sum + ms) / agesMs.length / 1000).toFixed(1),
  "greatest age s": (Math.max(...agesMs) / 1000).toFixed(1),
}]);
