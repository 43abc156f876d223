// The matrix that tests the runner's verdicts: stores of each shape, correct and with each kind of
// bug that applies. No correct store may be accused, and no broken store may hold. The cells
// `workload/…` test a user's workload, whose mistakes must end the run without a verdict.

import { fileURLToPath } from "node:url";
import { parseCommand } from "../../../chaos/cli/cli_options.ts";
import { shellQuote } from "../../../chaos/options.ts";
import { run } from "../../../chaos/run/run.ts";
import { WORKLOADS, writeWorkload } from "./workloads.ts";

/** For each kind of bug, what the reason for the verdict must say. */
const BUGS = {
  "lost-write": /^(Lost write|Stale read)/,
  "stale-read": /^(Stale read|Lost write)/,
  "deposed-read": /^Stale read/,
  "no-repair": /^(Divergence|Lost write)/,
  "stuck-key": /^No recovery: put r\d+ .*stuck-key/,
  "stuck-range": /^No recovery|success rate/,
  "unreadable-key": /^Unreadable data: get r\d+/,
  "read-only": /^No recovery: n\d served no write/,
  "never-writes": /never-writes/,
  "dead-node": /^No recovery: n\d served no/,
  "degraded": /^No recovery|success rate/,
  "panic": /exit code 101/,
  "unready": /every node was ready.*returned 503 .*diverged/,
  "unready-lost-write": /^Lost write/,
};
const OF_ANY_SHAPE = [
  ...["correct", "lost-write", "stuck-key", "stuck-range", "unreadable-key", "read-only"],
  ...["degraded", "panic"],
];

/** For each shape, the runner's flags and the further variants. Those not in `BUGS` are correct. */
const SHAPES = {
  single: [
    "--nodes 1 --nemesis kill-all",
    "slow-start",
    "stale-read",
    "dead-node",
    "never-writes",
    "unready",
    "unready-lost-write",
  ],
  // A standby that never served need not serve later, so `dead-node` does not apply.
  standby: ["--nemesis kill-all", "slow-start", "handovers", "stale-read"],
  sharded: [
    "--nemesis partition-one+kill-all",
    "slow-start",
    "stale-read",
    "dead-node",
    "own-hashes",
    "own-range",
  ],
  raft: [
    "--nemesis partition-leader+kill-all --failover-time 10s --concurrency 18",
    ...["deposed-read", "dead-node"],
  ],
  gossip: [
    "--nemesis kill-all+partition-one --consistency eventual",
    ...["slow-start", "slow-repair", "no-repair", "dead-node"],
  ],
};
const PACE = "--schedule sequential --time-limit 4s --fault-interval 1s --fault-duration 600ms " +
  "--workload register --rate 80";
/** A busy machine can leave a run without enough evidence, which is no wrong verdict. */
const ATTEMPTS_MAX = 3;

/** The names of all cells, such as `gossip/lost-write`. */
export const CELLS = Object.entries(SHAPES).flatMap(([shape, [, ...own]]) =>
  [...OF_ANY_SHAPE, ...own].map((variant) => `${shape}/${variant}`)
).concat(Object.keys(WORKLOADS).map((name) => `workload/${name}`));

function listFlags(shape, variant, dir) {
  if (shape === "workload") {
    const store = listFlags("single", WORKLOADS[variant][0]);
    const brief = ["--nemesis", "none", "--time-limit", "2s"];
    const more = WORKLOADS[variant][3]?.split(" ") ?? [];
    return [...store, "--workload", writeWorkload(variant, dir), ...brief, ...more];
  }
  const [file, words] = shape === "raft"
    ? ["../planted/raft.ts", `{named-peers} {data} ${variant === "correct" ? "none" : variant}`]
    : ["store.ts", `{data} ${shape} ${variant} ${shape === "single" ? "" : "{named-peers}"}`];
  const path = fileURLToPath(new URL(file, import.meta.url));
  const program = [Deno.execPath(), "run", "-A", "--no-config", path].map(shellQuote).join(" ");
  return [
    ...["--system", `cmd:${program} {port} {name} ${words}`],
    ...`${SHAPES[shape][0]} ${PACE}`.split(" "),
    ...variant === "slow-start" ? ["--fault-interval", "3s", "--time-limit", "8s"] : [],
    ...variant.startsWith("unready") ? ["--ready", "/ready"] : [],
    // These nodes never talk to each other.
    ...variant.startsWith("own-") ? ["--nemesis", "kill-all"] : [],
    ...variant === "slow-repair" ? ["--recovery-time", "40s"] : [],
  ];
}

/** Runs a cell. Returns whether its verdict is right, and a line that describes the verdict. */
export async function runCell(cell, firstSeed) {
  const [shape, variant] = cell.split("/");
  const expected = shape === "workload" ? WORKLOADS[variant][2] : BUGS[variant];
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  const lines = [];
  try {
    for (let attempt = 1;; attempt++) {
      const seed = firstSeed + attempt - 1;
      const [options] = parseCommand(listFlags(shape, variant, dir), () => seed).runs;
      const { valid, reason } = await run(options, { out: `${dir}/${seed}` })
        .catch(({ message }) => ({ valid: "unknown", reason: message }));
      const isRight = expected === undefined ? valid === true : expected.test(reason);
      const word = { true: "held", false: "VIOLATION", unknown: "unknown" }[valid];
      lines.unshift(`${cell}, seed ${seed}: ${word}: ${reason}`);
      if (isRight || valid !== "unknown" || attempt === ATTEMPTS_MAX) {
        return { isRight, line: lines.join("\n  after ") };
      }
    }
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}
