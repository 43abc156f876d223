// Tests of the chaos runner's command-line parser.

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { type Command, parseCommand, UsageError } from "../../chaos/cli/cli_options.ts";
import { formatCommand, runName } from "../../chaos/options.ts";
import { CAMPAIGN_NEMESES } from "../../chaos/nemeses/mod.ts";
import { CAPABILITIES } from "../../chaos/systems/capabilities.ts";
import { WORKLOADS } from "../../chaos/workloads/mod.ts";

function runsOf(line: string): Command & { kind: "runs" } {
  const command = parseCommand(line.split(" ").filter((word) => word !== ""), () => 77);
  assert(command.kind === "runs");
  return command;
}

Deno.test("parseCommand() plans one run by default", () => {
  const { runs, seed } = runsOf("");
  assertEquals(seed, 77);
  assertEquals(runs.length, 1);
  const { system, workload, nemeses, nodes, timeLimitMs } = runs[0]!;
  assertEquals([system, workload, nodes, timeLimitMs], ["pontoon", "register", 3, 10_000]);
  assertEquals(nemeses, ["kill", "partition"]);
  assertEquals(runs[0]!.partitions, 8);
});

Deno.test("Pontoon gets the series only with --series", () => {
  assertEquals(runsOf("--system pontoon --seed 1"), runsOf("--seed 1"));
  const campaign = runsOf("--system pontoon --runs 3");
  assertEquals([campaign.runs.length, campaign.series], [3, undefined]);
  const { runs, series } = runsOf("--series");
  assert(series && runs.some(({ workload }) => workload === "api"));
});

Deno.test("a cmd: program defaults to a series of short runs that stops at the first violation", () => {
  const { runs, series, byOffers } = parseCommand(
    ["--system", "cmd:./store {port}"],
    () => 1,
  ) as
    & Command
    & { kind: "runs" };
  assert(series && byOffers);
  const nemeses = new Set(runs.flatMap((run) => run.nemeses));
  for (const name of ["lag", "kill-all", "partition-leader", "pause", "flaky"]) {
    assert(nemeses.has(name), name);
  }
  // With startup and checking, the series takes less than three minutes.
  assert(runs.reduce((sum, { timeLimitMs }) => sum + timeLimitMs, 0) <= 110_000);
  assertEquals(runsOf("--system deno-kv").runs.map(({ nemeses }) => nemeses), [["kill"]]);
  const one = parseCommand(["--system", "cmd:./store {port}", "--nodes", "1"], () => 1);
  assertEquals(
    (one as Command & { kind: "runs" }).runs.map(({ workload, nemeses }) => [workload, nemeses]),
    ["kill", "clients-lost-replies", "power-cut-all"].map((one) => ["register+durability", [one]]),
  );
});

Deno.test("command lines from the Maelstrom tutorial are accepted unchanged", () => {
  const line = "test -w broadcast --bin ./node --node-count 5 --time-limit 20 --rate 0.5 " +
    "--nemesis partition --nemesis-interval 3 --test-count 2 --log-stderr";
  const { runs } = runsOf(line);
  assertEquals(runs.length, 2);
  const { rate, workload, maelstrom, timeLimitMs } = runs[0]!;
  assertEquals([rate, workload, timeLimitMs], [0.5, "broadcast", 20_000]);
  assertEquals([maelstrom!.faultIntervalMs, maelstrom!.showsLogs], [3000, true]);
  for (
    const line of [
      "-w echo --bin demo/ruby/echo.rb --nodes n1 --time-limit 10 --log-stderr",
      "-w unique-ids --bin ~/go/bin/maelstrom-unique-ids --time-limit 30 --rate 1000 --node-count 3 " +
      "--availability total --nemesis partition",
      "-w broadcast --bin broadcast.rb --time-limit 20 --rate 100 --node-count 25 --topology tree4 " +
      "--latency 100 --latency-dist exponential",
      "-w g-set --bin g_set.rb",
      "-w pn-counter --bin counter.rb --time-limit 30 --rate 10 --nemesis partition",
      "-w kafka --bin ./maelstrom-kafka --node-count 2 --concurrency 2n --time-limit 20 --rate 1000",
      "-w lin-kv --bin raft.rb --node-count 3 --concurrency 4n --rate 0 --time-limit 60 " +
      "--nemesis partition --nemesis-interval 10 --test-count 10",
      "-w txn-rw-register --bin ./txn --node-count 1 --time-limit 20 --rate 1000 --concurrency 2n " +
      "--consistency-models read-uncommitted --availability total",
    ]
  ) assert(runsOf(`test ${line}`).runs.length > 0, line);
});

Deno.test("in Maelstrom syntax, a nemesis list is one run and positional arguments go to the node", () => {
  const { runs } = runsOf("test --bin ./node --nemesis kill,partition -- --verbose 3");
  assertEquals(runs.map(({ nemeses }) => nemeses), [["kill", "partition"]]);
  assertEquals(runs[0]!.system, "maelstrom:./node --verbose 3");
  assertThrows(() => runsOf("test --bin ./node –-nemesis partition"), UsageError, "–-nemesis");
});

Deno.test("parseCommand() plans a run per workload and nemesis, and + combines nemeses", () => {
  const { runs } = runsOf("--workload register,bank --nemesis none,kill+pause --runs 2 --seed 5");
  assertEquals(
    runs.map(({ workload, nemeses, seed }) => `${workload} ${nemeses.join("+")} ${seed}`),
    [
      ...["register  5", "register  6", "register kill+pause 7", "register kill+pause 8"],
      ...["bank  9", "bank  10", "bank kill+pause 11", "bank kill+pause 12"],
    ],
  );
});

Deno.test('parseCommand() expands "each" to all workloads and nemeses', () => {
  const { runs } = runsOf("--workload each --nemesis each");
  const proxied = CAMPAIGN_NEMESES.filter(({ needs }) =>
    !needs.includes("packet-loss") && !needs.includes("sites")
  );
  const { features } = CAPABILITIES.pontoon;
  const own = WORKLOADS.filter(({ needs }) =>
    needs.every((need) => (features as readonly string[]).includes(need))
  );
  assertEquals(runs.length, own.length * proxied.length);
});

Deno.test('"each" selects only the workloads and nemeses that the system supports', () => {
  const plan = (system: string) => {
    const { runs } = runsOf(`--system ${system} --workload each --nemesis each`);
    return [
      new Set(runs.map(({ workload }) => workload)),
      new Set(runs.flatMap((run) => run.nemeses)),
    ];
  };
  const [workloads, nemeses] = plan("pontoon-redis");
  assertEquals([...workloads!], ["register", "counter", "queue", "durability"]);
  assert(nemeses!.has("restart") && !nemeses!.has("membership"));
  const [, ofOne] = plan("deno-kv");
  assert(ofOne!.has("kill") && !ofOne!.has("partition") && !ofOne!.has("restart"));
  const [, ofMessages] = plan("maelstrom:./node");
  assert(ofMessages!.has("partition") && !ofMessages!.has("kill"));
});

function listNemeses(line: string, declarations?: object): Set<string> {
  const command = parseCommand(line.split(" "), () => 1, declarations as never);
  return new Set((command as Command & { kind: "runs" }).runs.flatMap((run) => run.nemeses));
}

Deno.test("Pontoon's campaigns have overload and replaced machines, and other systems must ask", () => {
  const names = new Set(["load-spike", "cpu-starve", "replace-machine"]);
  for (const line of ["--series", "--nemesis each"]) {
    assert(names.isSubsetOf(listNemeses(line)), line);
    assert(names.isDisjointFrom(listNemeses(`--system etcd ${line}`)), line);
  }
  assert(listNemeses("--system etcd --nemesis load-spike").has("load-spike"));
});

Deno.test("the faults that a system declares can be named, omitted and run in its series", () => {
  const declared = { faults: [{ name: "vacuum", steps: ["inject"] }] };
  for (const flags of ["", " --nemesis each", " --nemesis kill+vacuum"]) {
    assert(listNemeses(`--system ./db.ts${flags}`, declared).has("vacuum"), flags);
  }
  assert(!listNemeses("--system ./db.ts --omit vacuum", declared).has("vacuum"));
  assert(listNemeses("--system etcd").has("defragment"));
  assertThrows(() => listNemeses("--system ./db.ts --nemesis compact", declared), UsageError);
  const clash = { faults: [{ name: "kill", steps: ["inject"] }] };
  assertThrows(() => listNemeses("--system ./db.ts", clash), UsageError, "already exists");
});

Deno.test("a module that advertises its addresses gets no link faults from the proxy", () => {
  const nemeses = listNemeses("--system ./db.ts --net proxy", {
    advertisesAddresses: true,
    faults: [],
  });
  assert(nemeses.has("kill-leader") && !nemeses.has("partition-leader"));
});

Deno.test("--fault defines a nemesis, which is the default if --nemesis is absent", () => {
  const fault = "mess: touch x / rm x";
  const plan = (...more: string[]) => {
    const command = parseCommand(["--system", "etcd", "--fault", fault, ...more], () => 77);
    return (command as Command & { kind: "runs" }).runs[0]!;
  };
  assertEquals([plan().nemeses, plan().faults], [["mess"], [fault]]);
  assertEquals(plan("--nemesis", "kill+mess").nemeses, ["kill", "mess"]);
  assertStringIncludes(formatCommand(plan()), `--fault '${fault}' --nemesis mess`);
  assertThrows(
    () => plan("--fault", "kill: a / b"),
    UsageError,
    "a nemesis named kill already exists",
  );
});

Deno.test("parseCommand() parses durations with units", () => {
  for (const [text, ms] of [["500ms", 500], ["2m", 120_000], ["1h", 3_600_000], ["7", 7000]]) {
    assertEquals(runsOf(`--time-limit ${text}`).runs[0]!.timeLimitMs, ms);
  }
});

Deno.test("parseCommand() rejects invalid values and names the flag", () => {
  for (
    const [line, words] of [
      ["--system mysql", "--system must be one of pontoon"],
      ["--workload none", "--workload must be one of register"],
      ["--nemesis kil", "--nemesis must be one of all"],
      ["--nodes 0", "--nodes must be an integer"],
      ["--rate 1e3", "--rate must be a non-negative number"],
      ["--time-limit soon", "--time-limit must be a duration"],
      ["--time-limit 0s", "--time-limit must be a duration"],
      ["--fault-duration 3s..1s", "--fault-duration must be a duration or a range"],
      ["--fault-interval 0", "--fault-interval must be a duration of at least"],
      ["--recovery-time soon", "--recovery-time must be a duration"],
      ["--clients wild", "--clients must be one of mixed"],
      ["--net air", "--net must be one of proxy"],
      ["--system cmd:./store", "it has no {port}"],
      ["--system cmd:./store>{port}", "> needs a shell"],
      ["--system cmd:{prot}", "unknown placeholder {prot}"],
      ["--ready /health", "--ready requires a system of the form cmd:"],
      ["--system cmd:{port} --leader me", "--leader must be a path"],
      ["--mutant none-such", "--mutant must be a name"],
      ["--series --nemesis kill", "--series cannot be used with --nemesis"],
      ["--system etcd --mutant ack-before-fsync", "--mutant requires --system pontoon"],
      ["--system etcd --tiering", "--tiering requires --system pontoon"],
      ["--frobnicate", "--frobnicate"],
      ["extra", "extra"],
    ] as const
  ) {
    const error = assertThrows(() => runsOf(line), UsageError);
    assert(error.message.includes(words), `${line}: ${error.message}`);
  }
});

Deno.test("a cmd: run is named after its program, and its command survives shell quoting", () => {
  const system = "cmd:X='1 {port}' python3 '/a b/it is.py' {port} --data {data}";
  const args = ["--system", system, "--ready", "/up?x=1", "--nemesis", "kill"];
  const command = parseCommand(args, () => 77) as Command & { kind: "runs" };
  const [options] = command.runs;
  assertEquals([options!.system, options!.ready], [system, "/up?x=1"]);
  const shell = new Deno.Command("sh", {
    args: ["-c", formatCommand(options!).replace("deno task chaos", "printf '%s\\n'")],
  });
  const words = new TextDecoder().decode(shell.outputSync().stdout).split("\n").slice(0, -1);
  assertEquals((parseCommand(words, () => 1) as typeof command).runs, command.runs);
  for (
    const [text, name] of [
      ["cmd:./my-store --port {port}", "my-store-register-kill-77"],
      ["cmd:PORT={port} python3 src/store.py", "python3-store.py-register-kill-77"],
      ["cmd:java -jar x.jar {port}", "java-register-kill-77"],
    ] as const
  ) {
    const { runs } = parseCommand(
      ["--system", text, "--nemesis", "kill"],
      () => 77,
    ) as typeof command;
    assertEquals(runName(runs[0]!), name);
  }
});

Deno.test("commandOf() returns a command that plans the same run", () => {
  const { runs } = runsOf(
    "--tiering --mutant ack-before-fsync --workload txn --nemesis kill+slow --nodes 5 --seed 9 --time-limit 1.5s " +
      "--fault-duration 1s..4s --fault-interval 2s --recovery-time 1m --schedule sequential --negative-balances " +
      "--failover-time 3s --availability 0.9 --partitions 2",
  );
  const again = formatCommand(runs[0]!).replace("deno task chaos ", "");
  assertEquals(runsOf(again).runs, runs);
});

Deno.test("--consistency selects the workloads that can violate the model", () => {
  const chosen = (line: string) => runsOf(line).runs[0]!.workload;
  assertEquals(chosen("--consistency snapshot-isolation"), "txn+list-append");
  assertEquals(chosen("--system mariadb --consistency read-committed"), "txn+list-append");
  assertEquals(chosen("--system etcd --consistency sequential"), "register+txn+list-append");
  assertEquals(chosen("--system etcd --consistency eventual"), "register");
  assertEquals(chosen("--system wrong-lww --consistency serializable -w register"), "register");
  assertThrows(
    () => runsOf("--system wrong-lww --consistency serializable"),
    UsageError,
    "only transactions can violate it",
  );
});

Deno.test("another system gets all its workloads without faults, and a note with other faults", () => {
  const { runs, note } = runsOf("--system mariadb --nemesis none");
  assertEquals(
    [runs[0]!.workload, note],
    ["register+durability+txn+list-append+counter", undefined],
  );
  assert(runsOf("--system ./store.ts --nemesis none").runs[0]!.choosesWorkloads);
  assertStringIncludes(runsOf("--system etcd --nemesis kill").note!, "Only the workload register");
});

Deno.test("a series runs one cluster of a user's program at a time, whatever the cores", () => {
  Object.defineProperty(navigator, "hardwareConcurrency", { value: 16, configurable: true });
  try {
    const jobs = ["./store.ts", "./store.ts --jobs 2", "etcd"]
      .map((system) => runsOf(`--system ${system}`).jobs);
    assertEquals(jobs, [1, 2, 4]);
  } finally {
    Reflect.deleteProperty(navigator, "hardwareConcurrency");
  }
});
