// Tests verdicts on recorded histories, counterexamples, resource limits and the command line.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { fileURLToPath } from "node:url";
import { lacksData } from "../../test/support/needs.ts";
import { defaultDataFolder, runConformance } from "../cli/conformance.ts";
import {
  appendKv,
  appendKvWhole,
  casRegister,
  check,
  checkParallel,
  describeOperation,
  kv,
  modelNamed,
  type NondeterministicModel,
  type Operation,
  parseHistory,
  register,
} from "../mod.ts";
import { buildRows } from "../verdict/rows.ts";
import { parseArguments, UsageError } from "../cli/options.ts";
import { randomFrom, randomHistory, SHAPES } from "./random_history.ts";

const op = (
  process: number,
  call: number,
  end: number | undefined,
  input: unknown,
  output?: unknown,
  applied?: number,
): Operation => ({
  process,
  call,
  return: end,
  input,
  output,
  ...(applied === undefined ? {} : { applied }),
});

Deno.test("all recorded histories get their expected verdicts", {
  ignore: lacksData(new URL("verdicts.tsv", defaultDataFolder())),
}, async () => {
  const { passed, failures } = await runConformance(defaultDataFolder());
  assertEquals(failures, []);
  assert(passed > 0);
});

Deno.test("the counterexample for a stale read reports the register's value", () => {
  const history = [
    op(1, 0, 1, { f: "write", value: 1 }),
    op(1, 2, 3, { f: "write", value: 2 }),
    op(2, 4, 5, { f: "read" }, 1),
    op(3, 6, 7, { f: "read" }, 2),
  ];
  for (const without of [[], ["zones"]] as const) {
    const { verdict, counterexample } = check(history, register(0), { without });
    assertEquals(verdict, "illegal");
    // The earlier write is irrelevant, so it appears in the explanation but not in the sub-history.
    if (without.length > 0) assertEquals([...counterexample!.operations], [1, 2]);
    assertEquals(counterexample!.blocked, 2);
    assert(counterexample!.minimal && counterexample!.verified);
    assertEquals(counterexample!.states, ["2"]);
    assertStringIncludes(counterexample!.explanation, "read -> 1 (process 2");
    assertStringIncludes(counterexample!.explanation, "write(1) (process 1");
  }
});

Deno.test("the counterexample for a stale read has two operations, however long the history", () => {
  const write = (model: string, i: number) =>
    model === "kv"
      ? [{ f: "put", key: "k", value: i }, { status: i === 0 ? 201 : 200, revision: i + 1 }]
      : [{ f: model === "append-kv" ? "put" : "write", key: "k", value: `${i}` }, null];
  const read = (model: string, i: number) =>
    model === "kv"
      ? [{ f: "get", key: "k" }, { status: 200, value: i, revision: i + 1 }]
      : [{ f: model === "append-kv" ? "get" : "read", key: "k" }, `${i}`];
  for (const name of ["kv", "append-kv", "register", "cas-register"]) {
    // Writes overlap, and one value is written twice so that the zone check does not apply.
    const history = Array.from({ length: 60 }, (_, i) => {
      const [input, output] = write(name, i === 30 && name !== "kv" ? 29 : i);
      return op(i % 2, 10 * i, 10 * i + 15, input, output);
    });
    const [input, output] = read(name, 20);
    history.push(op(3, 700, 701, input, output));
    const { counterexample } = check(history, modelNamed({ name }));
    assertEquals(counterexample!.operations.length, 2, name);
    assert(counterexample!.minimal && counterexample!.verified, name);
    assertEquals(counterexample!.blocked, 60);
  }
});

Deno.test("an operation of unknown outcome is linearized only if a read needs it", () => {
  const history = [op(1, 0, undefined, { f: "write", value: 1 }), op(2, 1, 2, { f: "read" }, 1)];
  const seen = check(history, casRegister(0));
  assertEquals([...seen.partitions[0]!.order], [0, 1]);
  const unseen = check([history[0]!, op(2, 1, 2, { f: "read" }, 0)], casRegister(0));
  assertEquals([...unseen.partitions[0]!.order], [1]);
});

Deno.test("an unread write of unknown outcome is retained if a failed CAS needs it", () => {
  const history = [
    op(1, 0, undefined, { f: "write", value: 7 }),
    { ...op(2, 1, 2, { f: "cas", value: [0, 1] }), failed: true },
  ];
  assertEquals(check(history, casRegister(0)).verdict, "linearizable");
});

Deno.test("an unread write of unknown outcome is retained if a 200, 404 or 412 needs it", () => {
  const put = op(1, 0, undefined, { f: "put", key: "k", value: 1 });
  const replaced = op(2, 1, 2, { f: "put", key: "k", value: 2 }, { status: 200, revision: 9 });
  assertEquals(check([put, replaced], kv()).verdict, "linearizable");
  assertEquals(check([replaced], kv()).verdict, "illegal");
  const exists = op(
    2,
    1,
    2,
    { f: "put", key: "k", value: 2, ifNoneMatch: "*" },
    { status: 412, revision: 3 },
  );
  assertEquals(check([put, exists], kv()).verdict, "linearizable");
  assertEquals(check([exists], kv()).verdict, "illegal");
  const gone = op(3, 3, 4, { f: "get", key: "k" }, { status: 404 });
  const remove = op(4, 0, undefined, { f: "delete", key: "k" });
  const created = op(2, 1, 2, { f: "put", key: "k", value: 2 }, { status: 201, revision: 9 });
  assertEquals(check([remove, created, gone], kv()).verdict, "linearizable");
  assertEquals(check([created, gone], kv()).verdict, "illegal");
});

Deno.test("the applied order is accepted if it is valid, and otherwise the search runs", () => {
  const put = (process: number, at: number, value: number, revision: number, applied: number) =>
    op(
      process,
      at,
      at + 1,
      { f: "put", key: "k", value },
      { status: revision === 1 ? 201 : 200, revision },
      applied,
    );
  const right = [put(1, 0, 1, 1, 1), put(2, 2, 2, 2, 2)];
  assertEquals(check(right, kv()).partitions[0]!.method, "witness");
  // The applied positions are wrong, but the search still finds a linearization.
  const later = { ...put(1, 0, 2, 2, 4), return: 9 };
  const misled = [later, put(2, 1, 1, 1, 5)];
  const verdict = check(misled, kv());
  assertEquals([verdict.verdict, verdict.partitions[0]!.method], ["linearizable", "search"]);
});

Deno.test("reaching the step, memory or time limit gives an unknown verdict with a reason", () => {
  const history = hardAndEasy().filter(({ input }) => (input as { key: string }).key === "hard");
  const model = modelNamed({ name: "append-kv" });
  const bySteps = check(history, model, { stepsMax: 10_000 });
  assertEquals(bySteps.verdict, "unknown");
  assertStringIncludes(bySteps.reason!, "steps");
  const byMemory = check(history, model, { memoryBytes: 2e6 });
  assertEquals(byMemory.verdict, "unknown");
  assertStringIncludes(byMemory.reason!, "memory");
  let now = 0;
  const byTime = check(history, model, { timeoutMs: 50, clock: () => now += 10 });
  assertEquals(byTime.verdict, "unknown");
  assertStringIncludes(byTime.reason!, "time");
});

/** Builds a history with one key that is hard to decide and one key with a single illegal read. */
function hardAndEasy(): Operation[] {
  const history: Operation[] = [];
  // Every letter appears in the read's result, so no append can be pruned. Only an exhaustive
  // search shows that the final "!" is impossible.
  const letters = Array.from({ length: 40 }, (_, i) => String.fromCharCode(97 + i));
  letters.forEach((value, i) => {
    const f = i === 0 ? "put" : "append";
    history.push(op(i, i, 1000 + i, { f, key: "hard", value }));
  });
  history.push(op(60, 2000, 2001, { f: "get", key: "hard" }, `${letters.join("")}!`));
  history.push(op(61, 0, 1, { f: "append", key: "easy", value: "x" }));
  for (let i = 0; i < 60; i++) {
    history.push(op(62, 10 + 2 * i, 11 + 2 * i, { f: "get", key: "easy" }, i < 59 ? "x" : "y"));
  }
  return history;
}

Deno.test("a hard partition does not hide a violation in an easy one", async () => {
  const model = modelNamed({ name: "append-kv" });
  const options = { stepsMax: 2_000_000, minimize: "none" } as const;
  assertEquals(check(hardAndEasy(), model, options).verdict, "illegal");
  const { verdict } = await checkParallel(
    hardAndEasy(),
    { name: "append-kv" },
    { ...options, jobs: 2 },
  );
  assertEquals(verdict, "illegal");
});

Deno.test("checkParallel() merges undecided partitions from several threads", async () => {
  const history = hardAndEasy().filter(({ input }) => (input as { key: string }).key === "hard");
  // Each of the two hard keys goes to a separate thread and runs out of steps.
  const two = [
    ...history,
    ...history.map((operation) => ({
      ...operation,
      process: Number(operation.process) + 100,
      input: { ...operation.input as object, key: "hard too" },
    })),
  ];
  const verdict = await checkParallel(two, { name: "append-kv" }, { jobs: 2, stepsMax: 200_000 });
  assertEquals(verdict.verdict, "unknown");
  assertEquals(verdict.partitions.length, 2);
  assertStringIncludes(verdict.reason!, "2 of 2 partitions undecided: steps");
});

Deno.test("independent partitions are inferred if the model declares none", () => {
  const history = hardAndEasy().filter(({ input }) => (input as { key: string }).key === "easy");
  const other = history.slice(0, 3).map((operation) => ({
    ...operation,
    process: Number(operation.process) + 100,
    input: { ...operation.input as object, key: "b" },
  }));
  const found = check([...history, ...other], appendKvWhole());
  assertEquals(found.partitions.length, 2);
  const whole = check([...history, ...other], appendKvWhole(), { without: ["independence"] });
  assertEquals(whole.partitions.length, 1);
  assertEquals(found.verdict, whole.verdict);
});

Deno.test("non-deterministic models are checked over sets of states", () => {
  // Each toss of the coin may produce either side.
  const coin: NondeterministicModel<string, Operation<string, string>> = {
    name: "coin",
    init: () => "heads",
    hash: (state) => state,
    steps: (state, { input, output }) =>
      input === "toss" ? ["heads", "tails"] : state === output ? [state] : [],
    describe: ({ input, output }) => `${input} -> ${output}`,
    describeState: (state) => state,
  };
  const look = (call: number, output: string) => op(1, call, call + 1, "look", output);
  const toss = op(2, 10, 11, "toss");
  assertEquals(check([look(0, "heads"), toss, look(12, "tails")], coin).verdict, "linearizable");
  assertEquals(check([look(0, "tails"), toss], coin).verdict, "illegal");
  const { verdict, counterexample } = check([toss, look(12, "tails"), look(14, "heads")], coin);
  assertEquals(verdict, "illegal");
  assertStringIncludes(counterexample!.explanation, "tails");
});

Deno.test("removing a read or a response keeps a history linearizable, for every model", () => {
  const seed = Number(Deno.env.get("PONTOON_TEST_SEED") ?? Math.floor(Math.random() * 2 ** 31));
  const random = randomFrom(seed);
  for (const [name, shape] of Object.entries(SHAPES)) {
    for (let i = 0; i < 200; i++) {
      const history = randomHistory(shape, random, 12);
      if (check(history, shape.model, { minimize: "none" }).verdict !== "linearizable") continue;
      const at = Math.floor(random() * history.length);
      // Any observer can be removed, and any outcome can be made unknown.
      const forgotten = history.with(at, { ...history[at]!, return: undefined });
      const cut = shape.model.observes?.(history[at]!) ? history.toSpliced(at, 1) : forgotten;
      const options = { allowEmpty: true, minimize: "none" } as const;
      assertEquals(
        check(cut, shape.model, options).verdict,
        "linearizable",
        `${name}, seed ${seed}`,
      );
      assertEquals(
        check(forgotten, shape.model, options).verdict,
        "linearizable",
        `${name}, seed ${seed}`,
      );
    }
  }
});

Deno.test("describeOperation() includes the process and position", () => {
  assertEquals(
    describeOperation(register(), op(3, 4, 5, { f: "write", value: 1 })),
    "write(1) (process 3, called at 4)",
  );
});

Deno.test("counterexample rows include the node and time when the history records them", () => {
  const events = [
    { process: 0, type: "invoke", f: "write", value: 1, node: "n1", timeMs: 200 },
    { process: 0, type: "ok", timeMs: 210 },
    { process: 1, type: "invoke", f: "read", node: "n2", timeMs: 1310.25 },
    { process: 1, type: "ok", value: 0, timeMs: 1312 },
  ];
  const rows = (lines: readonly object[]) => {
    const { operations } = parseHistory(lines.map((line) => JSON.stringify(line)).join("\n"));
    const { counterexample } = check(operations, register(0));
    return buildRows(register(0), operations, counterexample!, 9).map(({ mark, text, why }) =>
      `${mark} ${text}: ${why}`
    );
  };
  assertEquals(rows(events), [
    "  write(1) (n1 at 0.200 s, line 1): returned 1.1 s before the impossible call",
    "✗ read -> 0 (n2 at 1.310 s, line 3): impossible: the state was 1",
  ]);
  const jepsens = events.map(({ node: _, timeMs, ...event }) => ({ ...event, time: timeMs * 1e6 }));
  assertEquals(
    rows(jepsens)[1],
    "✗ read -> 0 (process 1 at 1.310 s, line 3): impossible: the state was 1",
  );
  assertEquals(rows(jepsens.map(({ time: _, ...event }) => event)), [
    "  write(1) (process 0, line 1): returned before the impossible call",
    "✗ read -> 0 (process 1, line 3): impossible: the state was 1",
  ]);
});

Deno.test("parseArguments() accepts file names and values that start with a dash", () => {
  const args = ["-", "-a-b.edn", "--init", "-1", "--model=cas-register", "--", "-h", "--json"];
  const options = parseArguments(args);
  assertEquals(options !== "help" && [options.files, options.model, options.json], [
    ["-", "-a-b.edn", "-h", "--json"],
    { name: "cas-register", init: -1 },
    false,
  ]);
  assertEquals(parseArguments(["h.edn", "-h", "--unknown"]), "help");
});

Deno.test("parseArguments() parses valid options and rejects invalid ones", () => {
  const options = parseArguments(
    [
      "h.edn",
      "--model",
      "cas-register(init=0)",
      "--init=5",
      "--timeout",
      "2m",
      "--memory=2GB",
      "--jobs",
      "3",
      "--json",
    ],
  );
  assert(options !== "help");
  assertEquals(options.model, { name: "cas-register", init: 5 });
  assertEquals(
    [options.timeoutMs, options.memoryBytes, options.jobs, options.json],
    [120_000, 2e9, 3, true],
  );
  for (
    const bad of [
      ["x"],
      ["--model", "kv"],
      ["x", "--model", "no"],
      ["x", "--model", "kv", "--timeout", "9"],
      ["x", "--odd"],
    ]
  ) {
    let error: unknown;
    try {
      parseArguments(bad);
    } catch (caught) {
      error = caught;
    }
    assert(error instanceof UsageError, bad.join(" "));
  }
});

Deno.test("exit codes distinguish illegal histories from unknown verdicts and errors", async () => {
  const folder = await Deno.makeTempDir();
  const main = fileURLToPath(new URL("../cli/main.ts", import.meta.url));
  const run = async (text: string, ...args: string[]) => {
    await Deno.writeTextFile(`${folder}/h.ndjson`, text);
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "--allow-read",
        "--allow-write",
        main,
        `${folder}/h.ndjson`,
        "--model",
        "register",
        ...args,
      ],
    }).output();
    return { code, out: new TextDecoder().decode(stdout), error: new TextDecoder().decode(stderr) };
  };
  try {
    const write = '{"process":1,"call":0,"return":1,"input":{"f":"write","value":1}}\n';
    const read = (value: number) =>
      `{"process":1,"call":2,"return":3,"input":{"f":"read"},"output":${value}}\n`;
    assertEquals((await run(write + read(1))).code, 0);
    const illegal = await run(write + read(2), "--json", "--html", `${folder}/page.html`);
    assertEquals(illegal.code, 1);
    assertEquals(JSON.parse(illegal.out).counterexample.blocked, 1);
    assertStringIncludes(await Deno.readTextFile(`${folder}/page.html`), "Not linearizable");
    const bad = await run(`${write}oops\n`);
    assertEquals(bad.code, 64);
    assertStringIncludes(bad.error, "line 2: not JSON");
    const nothing = await run('{"process":"nemesis","type":"info","f":"kill"}\n');
    assertEquals(nothing.code, 2);
    assertStringIncludes(nothing.out, "no operation took effect");
    // A failure to write the report must not look like a verdict.
    const failed = await run(write + read(1), "--html", "/dev/full");
    assertEquals(failed.code, 70, failed.error);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("the time limit is enforced even if individual steps are slow", () => {
  let now = 0;
  const slow = register();
  const step = slow.step.bind(slow);
  const model = {
    ...slow,
    flow: undefined,
    step: (...given: Parameters<typeof step>) => (now += 100, step(...given)),
  };
  const history = Array.from({ length: 40 }, (_, i) => ({
    process: i,
    call: 0,
    return: 9,
    input: { f: "write" as const, value: i % 20 },
  }));
  const reads = [0, 77].map((output, i) => ({
    process: 41,
    call: 10 + 2 * i,
    return: 11 + 2 * i,
    input: { f: "read" as const },
    output,
  }));
  const verdict = check([...history, ...reads], model, { timeoutMs: 5000, clock: () => now });
  assertEquals(verdict.verdict, "unknown");
  assert(verdict.elapsedMs < 10_000, `${verdict.elapsedMs} ms`);
});

Deno.test("an append of unknown outcome is retained only if it can be part of a get result", () => {
  const model = appendKv();
  const get = (output: string) => ({
    process: 1,
    call: 0,
    return: 1,
    input: { f: "get" as const, key: "a" },
    output,
  });
  const append = (value: string) => ({
    process: 2,
    call: 0,
    input: { f: "append" as const, key: "a", value },
  });
  const gets = ["ab", "abcdef", "x1y2"].map(get);
  for (
    const [texts, needed] of [
      [["abc", "abd", "def"], ["abc", "def"]],
      [["a", "b", "z", "1", "2", "3"], ["a", "b"]],
      [["x", "1", "y", "2", "ef", ""], ["x", "1", "y", "2", ""]],
    ] as const
  ) {
    const dropped = new Set(model.irrelevant!([...gets, ...texts.map(append)]));
    assertEquals(texts.filter((_, i) => !dropped.has(gets.length + i)), [...needed]);
  }
});
