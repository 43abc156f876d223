// End-to-end tests of what a campaign leaves behind, on a small store that serves stale reads.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { shellQuote } from "../../../chaos/options.ts";
import { ChaosProcess, processesWith, until } from "../chaos_process.ts";

const STORE = fileURLToPath(new URL("../matrix/store.ts", import.meta.url));
const PROGRAM = [Deno.execPath(), "run", "-A", "--no-config", STORE].map(shellQuote).join(" ");
const SYSTEM = ["--system", `cmd:KEY=hunter2 ${PROGRAM} {port} {name} {data} single stale-read`];
const SHORT = "--nodes 1 --time-limit 3s --rate 80 --seed 4".split(" ");
const THROWS = `export default {
  kinds: ["pay"],
  *generate() { for (let id = 1;; id++) yield { f: "pay", id }; },
  perform({ id }) { if (id === 60) throw new Error("Insufficient funds"); },
  check: () => [],
};`;

const readJson = (path) => JSON.parse(Deno.readTextFileSync(path));

/** Runs the command. The last `--out` wins, so that all commands of a test share `out`. */
async function chaos(out: string, ...args: string[]) {
  const tool = new ChaosProcess([...args, "--out", out, "--junit", `${out}/junit.xml`]);
  try {
    return { ...await tool.ended(), junit: Deno.readTextFileSync(`${out}/junit.xml`) };
  } finally {
    await tool.dispose();
  }
}

function testInFolder(name: string, test: (out: string) => Promise<void>): void {
  Deno.test(name, async () => {
    const out = Deno.makeTempDirSync();
    try {
      await test(out);
    } finally {
      Deno.removeSync(out, { recursive: true });
    }
  });
}

testInFolder(
  "a series keeps its runs in --out, and is repeated beside its violation",
  async (out) => {
    const args = [...SYSTEM, ...SHORT, "--workload", "register", "--omit", "power-cut"];
    for (const status of [undefined, "seen again"]) {
      const { code, output, junit } = await chaos(out, ...args, "--against", `${out}/campaign-4`);
      assertEquals(code, 1, output);
      assertStringIncludes(junit, 'failures="1" errors="0" skipped="1"');
      const { findings } = readJson(`${out}/campaign-4/findings.json`);
      assertEquals(findings.find(({ anomaly }) => anomaly === "stale read").status, status);
      assertEquals(readJson(`${out}/${findings[0].report.slice(3)}/results.json`).valid, false);
      assert(!Deno.readTextFileSync(`${out}/campaign-4/campaign.json`).includes("hunter2"));
    }
    assertEquals((await chaos(out, "--resume", `${out}/campaign-4.2`)).code, 1);
  },
);

testInFolder("a workload's error ends only its run, and hides no violation", async (out) => {
  Deno.writeTextFileSync(`${out}/pay.js`, THROWS);
  const workloads = ["--workload", `${out}/pay.js,register+${out}/pay.js`, "--nemesis", "none"];
  const args = [...SYSTEM, ...SHORT, ...workloads, "--time-limit", "20s", "--canary", "none"];
  const { code, output, junit } = await chaos(out, ...args);
  assertEquals(code, 1, output);
  assertStringIncludes(junit, 'tests="2" failures="1" errors="1"');
  assertStringIncludes(junit, "Insufficient funds");
});

testInFolder("shrinking needs no fault for a stale cache, and keeps the data once", async (out) => {
  const first = await chaos(out, ...SYSTEM, ...SHORT, "--nemesis", "kill");
  assertEquals([first.code, existsSync(`${out}/campaign-4`)], [1, false], first.output);
  const [, report] = /^ {2}(\S+)\/index\.html/m.exec(first.output);
  const { code, output } = await chaos(out, "--shrink", report, ...SYSTEM);
  assertEquals(code, 1, output);
  const { shrunk, findings } = readJson(`${out}/shrink-4/findings.json`);
  assertStringIncludes(shrunk.command, "--nemesis none ");
  assertStringIncludes(output, shrunk.command);
  const firsts = findings.map(({ reports }) => reports[0]);
  for (const path of findings[0].reports) {
    assertEquals(existsSync(`${out}/shrink-4/${path}/nodes/n1`), firsts.includes(path), path);
  }
});

testInFolder(
  "a budget goes on after a violation, and JUnit has one case for its step",
  async (out) => {
    const args = [...SYSTEM, ...SHORT, "--nemesis", "none", "--canary", "none", "--budget", "10m"];
    const tool = new ChaosProcess([...args, "--out", out]);
    try {
      await tool.prints("[3, 2 with a violation, ");
      Deno.kill(tool.runner(), "SIGINT");
      assertEquals((await tool.ended()).code, 1);
    } finally {
      await tool.dispose();
    }
    const path = `${out}/campaign-4/campaign.json`;
    // The rest of the budget has passed.
    Deno.writeTextFileSync(path, JSON.stringify({ ...readJson(path), usedMs: 600_000 }));
    const { code, output, junit } = await chaos(
      out,
      "--resume",
      `${out}/campaign-4`,
      "--budget=1h",
    );
    assertEquals(code, 1, output);
    assertStringIncludes(output, "keeps its plan, and ignores --out, --budget\n");
    assertMatch(junit, /tests="1" failures="1"[^]*name="[^"]*-none"/);
    assertMatch(output, /^Stale read, in [2-9] of \d runs/m);
    assert(!Deno.readTextFileSync(path).includes("hunter2"));
  },
);

/** Writes a workload that makes no request. `members` override its own. */
function writeWorkload(path: string, members: string, head = ""): string[] {
  Deno.writeTextFileSync(
    path,
    `${head}
    export default {
      kinds: ["ask"],
      *generate() { for (;;) yield { f: "ask" }; },
      perform: () => null,
      check: () => [],
      ${members}
    };`,
  );
  return ["--workload", path, "--nemesis", "none", "--canary", "none"];
}

testInFolder("an accepted finding passes, and its run goes on to its time limit", async (out) => {
  const args = [
    ...SYSTEM,
    ...SHORT,
    ..."-w register --nemesis none --runs 2 --canary none".split(" "),
  ];
  const known = ["stale read", "lost write"]
    .map((anomaly) => ({ system: SYSTEM[1], workload: "register", anomaly }));
  Deno.writeTextFileSync(`${out}/known.json`, JSON.stringify(known));
  const { code, output, junit } = await chaos(out, ...args, "--accept", `${out}/known.json`);
  assertEquals(code, 0, output);
  assertMatch(output, /^accepted: [^]*^Stale read, in 2 of 2 runs .*\(accepted\)/m);
  assertStringIncludes(junit, 'tests="2" failures="0" errors="0"');
  const report = `${out}/campaign-4/${
    readJson(`${out}/campaign-4/findings.json`).findings[0].report
  }`;
  assertEquals(readJson(`${report}/results.json`).checked, ["register"]);
  assertStringIncludes(Deno.readTextFileSync(`${report}/index.html`), 'href="../index.html"');
});

testInFolder(
  "a running campaign keeps its folder, and only the same code resumes it",
  async (out) => {
    const [script, workload] = [`${out}/start.sh`, `${out}/ask.js`];
    Deno.writeTextFileSync(script, `exec ${PROGRAM} "$@"`);
    const args = [
      ...["--system", `cmd:sh ${script} {port} {name} {data} single correct`, ...SHORT],
      ...[...writeWorkload(workload, ""), "--time-limit", "1s", "--budget", "10m"],
    ];
    const resume = ["--resume", `${out}/campaign-4`];
    const tool = new ChaosProcess([...args, "--out", out]);
    try {
      await tool.prints("[2, ");
      for (const second of [args, resume]) {
        const { code, output } = await chaos(out, ...second);
        assertEquals([code, /another campaign is running/.test(output)], [2, true], output);
      }
      Deno.kill(tool.runner(), "SIGKILL");
      await tool.ended();
    } finally {
      await tool.dispose();
    }
    for (const path of [script, workload]) {
      const text = Deno.readTextFileSync(path);
      Deno.writeTextFileSync(path, `${text}\n`);
      const { code, output, junit } = await chaos(out, ...resume);
      assertEquals(code, 2, output);
      assertMatch(
        junit,
        new RegExp(`<error message="Cannot resume \\S+ \\S*${path.split("/").at(-1)} changed`),
      );
      Deno.writeTextFileSync(path, text);
    }
    const plan = `${out}/campaign-4/campaign.json`;
    Deno.writeTextFileSync(plan, JSON.stringify({ ...readJson(plan), usedMs: 600_000 }));
    assertEquals((await chaos(out, ...resume)).code, 0);
  },
);

testInFolder("a command that cannot start replaces the JUnit file with its error", async (out) => {
  for (const args of [["--earthquake"], ["--workload", `${out}/missing.js`]]) {
    Deno.writeTextFileSync(`${out}/junit.xml`, "the last night's");
    assertMatch((await chaos(out, ...args)).junit, /<error message=".*(earthquake|missing\.js)/);
  }
});

testInFolder("a workload leaks no secret, no control character and no process", async (out) => {
  const workload = writeWorkload(
    `${out}/loud.js`,
    `setup() {
      spawn("sh", ["-c", "sleep 90; : ${out}"], { detached: true, stdio: "inherit" });
      console.log(TEXT), console.error(TEXT);
      return [];
    },
    check: () => [TEXT],`,
    `import { spawn } from "node:child_process"; const TEXT = "\\x1b[2J hunter2";`,
  );
  const { code, output, junit } = await chaos(
    out,
    ...SYSTEM,
    ...SHORT,
    ...workload,
    "--time-limit=1s",
  );
  assertEquals(code, 1, output);
  assertEquals(output.match(/\\u001b\[2J \*\*\*/g).length, 3, output);
  const [, report] = /^ {2}(\S+)\/index\.html/m.exec(output);
  const files = ["results.json", "index.html"].map((name) =>
    Deno.readTextFileSync(`${report}/${name}`)
  );
  assert(![output, junit, ...files].join().includes("hunter2"));
  assert(!output.includes("\x1b"));
  assertEquals(Deno.statSync(`${report}/nodes/n1.log`).mode & 0o777, 0o600);
  await until("the workload's process has ended", 5000, () => processesWith(out).length === 0);
});

testInFolder("a violation stands although its report cannot be written", async (out) => {
  // The check runs just before the report, and takes the name of its first file.
  const workload = writeWorkload(
    `${out}/blocks.js`,
    `check() {
      const { name } = [...Deno.readDirSync(".")].find(({ isDirectory }) => isDirectory);
      Deno.mkdirSync(name + "/results.json", { recursive: true });
      return ["it is wrong"];
    },`,
  );
  const { code, output, junit } = await chaos(
    out,
    ...SYSTEM,
    ...SHORT,
    ...workload,
    "--time-limit=1s",
  );
  assertEquals(code, 1, output);
  assertMatch(output, /^VIOLATION: .*it is wrong[^]*^chaos: .*results\.json/m);
  assertStringIncludes(junit, 'failures="1"');
});
