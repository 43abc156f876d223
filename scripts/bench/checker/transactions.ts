// Benchmarks the transaction checker on a history file, in a child process pinned to one core. The
// limit applies to CPU time, so other load on the machine does not count.
//
//   deno task bench transactions [--count 1000000] [--format edn]

import { fileURLToPath } from "node:url";
import { checkTransactions, type TransactionVerdict } from "../../../checker/mod.ts";
import { readTransactions } from "../../../checker/cli/transactions.ts";
import { ownCpuMs } from "../support/measure.ts";
import { readFlags } from "../support/flags.ts";
import { writeTransactionHistory } from "./transaction_histories.ts";

const LIMIT_S = 20;
const LIMIT_MB = 2000;

/** Result that the child process prints. */
interface Measured {
  /** CPU time spent parsing the file. */
  readonly readMs: number;
  readonly judgeMs: number;
  readonly peakMb: number;
  readonly verdict: string;
}

function formatVerdict({ verdict, counts }: TransactionVerdict): string {
  const found = Object.entries(counts).map(([type, count]) => `${type} ${count}`);
  return [verdict, ...found].join(", ");
}

async function measureHere(path: string): Promise<Measured> {
  const startedAt = ownCpuMs();
  const record = await readTransactions(path, "list-append");
  const readAt = ownCpuMs();
  const verdict = checkTransactions(record, { model: "list-append" });
  const checkedAt = ownCpuMs();
  const status = Deno.readTextFileSync("/proc/self/status");
  return {
    readMs: readAt - startedAt,
    judgeMs: checkedAt - readAt,
    peakMb: Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1000,
    verdict: formatVerdict(verdict),
  };
}

async function measure(path: string): Promise<Measured> {
  const script = fileURLToPath(import.meta.url);
  const args = ["-c", "0", Deno.execPath(), "run", "--quiet", "-A", script, "--measure", path];
  const { stdout, success } = await new Deno.Command("taskset", { args, stderr: "inherit" })
    .output();
  if (!success) throw new Error(`the measured process failed on ${path}`);
  return JSON.parse(new TextDecoder().decode(stdout));
}

if (Deno.args[0] === "--measure") {
  console.log(JSON.stringify(await measureHere(Deno.args[1]!)));
  Deno.exit();
}

const flags = readFlags({ count: 1_000_000, format: "" });
const { count } = flags;
const format = flags.format === "ndjson" ? "ndjson" : "edn";
const folder = Deno.makeTempDirSync();
let isMet = true;
try {
  console.log("| history | MB | read s | check s | peak MB | | verdict |");
  console.log("| --- | ---: | ---: | ---: | ---: | --- | --- |");
  for (const isolation of ["strict-serializable", "snapshot-isolation"] as const) {
    const path = `${folder}/${isolation}.${format}`;
    const size = await writeTransactionHistory(path, { count, processes: 10, isolation, format });
    const { readMs, judgeMs, peakMb, verdict } = await measure(path);
    const met = readMs + judgeMs <= LIMIT_S * 1000 && peakMb <= LIMIT_MB;
    isMet &&= met;
    const stats = [size / 1e6, readMs / 1000, judgeMs / 1000, peakMb].map((figure, i) =>
      figure.toFixed(i === 1 || i === 2 ? 1 : 0)
    );
    console.log(
      `| ${isolation} | ${stats.join(" | ")} | ${met ? "met" : "MISSED"} | ${verdict} |`,
    );
    Deno.removeSync(path);
  }
} finally {
  Deno.removeSync(folder, { recursive: true });
}
if (!isMet) Deno.exit(1);
