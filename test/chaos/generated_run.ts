// `deno run --lock=deno.lock -A test/chaos/generated_run.ts MINUTES DIR`: makes up the history of a
// correct store under the default load and faults, and then checks and reports it as the runner does.

import { parseCommand } from "../../chaos/cli/cli_options.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { writeReport } from "../../chaos/report/write.ts";
import { conclude } from "../../chaos/run/conclude.ts";
import { RunLog } from "../../chaos/run/run_log.ts";

const FAULT_EVERY_MS = 2000;
const FAULT_MS = 500;
const CALLS_PER_KEY = 400;

const [minutes, dir] = Deno.args;
const [options] = parseCommand(["--nemesis", "kill", "--time-limit", `${minutes}m`], () => 1).runs;
Deno.mkdirSync(dir, { recursive: true });
const realNow = performance.now.bind(performance);
let nowMs = 0;
performance.now = () => nowMs;
const log = new RunLog(options, dir, undefined);
const random = seededRandom(1);
const processes = Array.from({ length: options.concurrency }, () => log.recorder.process());
const values = new Map<string, object>();
for (let i = 0; nowMs < options.timeLimitMs; i++) {
  const key = `r${Math.floor(i / CALLS_PER_KEY)}`;
  const isRead = random() < 0.5;
  const input = isRead ? { f: "get", key } : { f: "put", key, value: i };
  const [client, node] = [i % processes.length, `n${1 + i % 3}`];
  const call = { kind: isRead ? "read" : "write", input };
  const recorded = log.recorder.invoke(processes[client], client, call, node);
  nowMs += 1000 / options.rate;
  const isDown = node === "n1" && nowMs < log.faults.at(-1)?.untilMs;
  const output = isRead
    ? values.get(key) ?? { status: 404 }
    : { status: values.has(key) ? 200 : 201, revision: i + 1 };
  if (!isRead && !isDown) values.set(key, { status: 200, value: i, revision: i + 1 });
  const outcome = isDown ? { type: "fail", error: "connection refused" } : { type: "ok", output };
  log.recorder.complete(recorded, outcome, 1);
  const isDue = nowMs > FAULT_EVERY_MS * (log.faults.length + 1);
  if (!isDue || nowMs + FAULT_EVERY_MS > options.timeLimitMs) continue;
  const times = { atMs: nowMs, untilMs: nowMs + FAULT_MS };
  log.faults.push({ kind: "kill", targets: ["n1"], bit: true, detail: "", ...times });
}
log.history.flush();
performance.now = realNow;

const stopped = { atMs: nowMs, exits: [], figures: [] };
const record = await conclude(log, { stopped, recovered: { isComplete: true } }, `${dir}/nodes`);
console.log(`${record.calls.length} calls, ${record.faults.length} faults: ${record.reason}`);
writeReport({ ...record, nodes: ["n1", "n2", "n3"] }, dir);
