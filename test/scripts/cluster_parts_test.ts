// Unit tests for the parts of `deno task cluster` that need no processes: flags, the directory
// marker, status and shutdown requests.

import { totalmem } from "node:os";
import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "node:path";
import {
  type Ancestor,
  classifyProcess,
  LauncherMonitor,
} from "../../scripts/cluster/launcher_watch.ts";
import { claimDataDir, MARKER_FILE } from "../../scripts/cluster/data_dir.ts";
import { isSettled, MoveProgress, ShareWait } from "../../scripts/cluster/move_progress.ts";
import { nodeArguments } from "../../scripts/cluster/node_process.ts";
import { describeOverriddenFlags } from "../../scripts/cluster/overridden_flags.ts";
import { listNodes, withoutNode } from "../../scripts/cluster/roster.ts";
import { findLastError } from "../../scripts/support/logged_process.ts";
import { ClusterError, type ClusterOptions, parseOptions } from "../../scripts/cluster/options.ts";
import {
  parsePs,
  parseStatusFiles,
  type ProcessInfo,
} from "../../scripts/cluster/process_table.ts";
import { isReady, type NodeStatus, statusLine } from "../../scripts/cluster/status.ts";
import { StopRequests } from "../../scripts/cluster/shutdown_signals.ts";
import { readFlags } from "../../src/main.ts";

function options(...args: string[]): ClusterOptions {
  const parsed = parseOptions(args);
  assert(parsed !== undefined);
  return parsed;
}

Deno.test("parseOptions() derives addresses and directories", () => {
  const { nodes, fresh } = options("--port", "9000", "--data", "/d");
  assertEquals(fresh, false);
  assertEquals(nodes.map(({ name }) => name), ["n1", "n2", "n3"]);
  assertEquals(nodes[2], {
    name: "n3",
    http: "127.0.0.1:9002",
    peer: "127.0.0.1:10002",
    redis: { plain: "127.0.0.1:11002", cluster: "127.0.0.1:12002" },
    dataDir: "/d/n3",
    logPath: "/d/n3/node.log",
  });
  assertEquals(options("--no-redis").nodes[0].redis, undefined);
  assertEquals(options("--redis").nodes[0].redis?.plain, "127.0.0.1:9001");
  assertEquals(parseOptions(["--help"]), undefined);
});

Deno.test("parseOptions() warns of a host or origin that cannot match, and nodes accept it", () => {
  const { warnings, nodeOptions } = options("--cors-origin", "*,http://a/", "--allow-host=-*");
  assertEquals(warnings.map((text) => /name each \w+/.exec(text)?.[0]), [
    "name each host",
    "name each origin",
  ]);
  assertEquals(readFlags(["--name=n1", "--data=d", ...nodeOptions]).security.warnings, warnings);
});

Deno.test("parseOptions() passes node flags through to every node", () => {
  const { nodeOptions, restart } = parseOptions([
    ...[
      "--cors-origin",
      "http://a",
      "--slow-ms",
      "100",
      "--cors-origin",
      "http://b",
      "--no-restart",
    ],
  ])!;
  assertEquals(
    nodeOptions.join(" "),
    "--cors-origin http://a --slow-ms 100 --cors-origin http://b",
  );
  const more = ["--redis-pipelines", "unordered", "--replicas", "5", "--insecure"];
  assertEquals(options(...more).nodeOptions, more);
  assertThrows(() => options("--http", "a:1"), ClusterError, "would get the same value");
  assertThrows(() => options("--cert", "a.pem"), ClusterError, "has no TLS");
  assertEquals(restart, false);
});

Deno.test("parseOptions() accepts each port flag and rejects overlapping ranges", () => {
  const [, second] = options("--peer-port", "9100", "--redis-port", "9200").nodes;
  assertEquals([second.http, second.peer], ["127.0.0.1:7002", "127.0.0.1:9101"]);
  assertEquals(second.redis, { plain: "127.0.0.1:9201", cluster: "127.0.0.1:10002" });
  assertThrows(() => options("--peer-port", "7003"), ClusterError, "too close");
});

Deno.test("parseOptions() puts peer ports below the HTTP ports if they would exceed 65535", () => {
  const [first, second] = options("--port", "64535", "--nodes", "2").nodes;
  assertEquals([first.peer, second.peer], ["127.0.0.1:63535", "127.0.0.1:63536"]);
  assertEquals(options("--port", "64534", "--nodes", "2").nodes[1].peer, "127.0.0.1:65535");
});

Deno.test("parseOptions() rejects invalid arguments", () => {
  const wrong = [
    ["--nodes", "0"],
    ["--nodes", "17"],
    ["--nodes", "2.5"],
    ["--nodes", "1e1"],
    ["--port", "0"],
    ["--port", "65534"],
    ["--port", ""],
    ["--data", ""],
    ["--partitions", "0"],
    ["--unknown"],
    ["stray"],
  ];
  for (const args of wrong) {
    assertThrows(() => parseOptions(args), ClusterError, undefined, `${args}`);
  }
});

Deno.test("nodeArguments() keeps a comma out of the permission lists", () => {
  const cluster = options("--data", "/a,b", "--nodes", "1");
  const args = nodeArguments(cluster.nodes[0], cluster);
  assert(args.includes("--allow-write=."));
  assert(args.includes("/a,b/n1"));
  assert(!args.includes("-A"));
});

Deno.test("nodes divide the machine's memory unless --memory-max is given", () => {
  const memoryOf = (...args) => {
    const cluster = options(...args);
    const words = nodeArguments(cluster.nodes[0], cluster);
    assertEquals(words.filter((word) => word === "--memory-max").length, 1);
    return words[words.indexOf("--memory-max") + 1];
  };
  const one = Number(memoryOf("--nodes", "1"));
  assert(one < totalmem() && one > totalmem() / 2);
  assertEquals(Number(memoryOf("--nodes", "4")), Math.floor(totalmem() * 0.7 / 4));
  assertEquals(memoryOf("--nodes", "4", "--memory-max", "512M"), "512M");
});

Deno.test("--tiering reaches the nodes only if it is given", () => {
  const hasFlag = (...args) => {
    const cluster = options(...args);
    return cluster.nodes.map((node) => nodeArguments(node, cluster).includes("--tiering"));
  };
  assertEquals(hasFlag("--tiering"), [true, true, true]);
  assertEquals(hasFlag(), [false, false, false]);
});

Deno.test("findLastError() finds the fatal line among others", () => {
  const info = '{"level":"info","message":"node started"}';
  const error = '{"level":"error","message":"fatal: Cannot sync","error":"EIO\\n  at x"}';
  assertEquals(findLastError(`${info}\npontoon: no room\n`), "no room");
  assertEquals(findLastError(`${error}\n${info}\n{"level":"err`), "fatal: Cannot sync: EIO");
  assertEquals(
    findLastError(`${info}\nerror: Uncaught Error: x\n    at y\n`),
    "error: Uncaught Error: x",
  );
  assertEquals(findLastError(`${info}\n`), undefined);
});

async function withTempDir(use: (dir: string) => void | Promise<void>): Promise<void> {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-parts-" });
  try {
    await use(dir);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("claimDataDir() marks an empty directory and recognizes its data later", () =>
  withTempDir((dir) => {
    const data = join(dir, "deep", "data");
    const first = claimDataDir(options("--data", data));
    assertEquals(first.existing, false);
    Deno.mkdirSync(join(data, "n1"));
    first.release();
    const second = claimDataDir(options("--data", data));
    assertEquals(second.existing, true);
    second.release();
  }));

Deno.test("claimDataDir() neither uses nor deletes a directory without the marker", () =>
  withTempDir((dir) => {
    const precious = join(dir, "precious");
    Deno.writeTextFileSync(precious, "x");
    for (const flags of [[], ["--fresh"]]) {
      assertThrows(() => claimDataDir(options("--data", dir, ...flags)), ClusterError, MARKER_FILE);
    }
    assertEquals([...Deno.readDirSync(dir)].map(({ name }) => name), ["precious"]);
    assertThrows(() => claimDataDir(options("--data", precious)), ClusterError, "Cannot use");
    assertEquals(Deno.readTextFileSync(precious), "x");
  }));

Deno.test("claimDataDir() rejects a foreign or newer marker file", () =>
  withTempDir((dir) => {
    Deno.writeTextFileSync(join(dir, MARKER_FILE), "hello");
    Deno.writeTextFileSync(join(dir, "precious"), "x");
    const args = ["--data", dir, "--fresh"];
    assertThrows(() => claimDataDir(options(...args)), ClusterError, "not a cluster's marker");
    Deno.writeTextFileSync(
      join(dir, MARKER_FILE),
      '{"format":"pontoon-cluster","version":2,"nodes":3}',
    );
    assertThrows(() => claimDataDir(options(...args)), ClusterError, "version 2");
    assertEquals(Deno.readTextFileSync(join(dir, "precious")), "x");
  }));

Deno.test("claimDataDir() with --fresh empties a marked directory without following symlinks", () =>
  withTempDir((dir) => {
    const data = join(dir, "data");
    claimDataDir(options("--data", data)).release();
    Deno.writeTextFileSync(join(dir, "outside"), "x");
    Deno.mkdirSync(join(data, "n1"));
    Deno.symlinkSync(dir, join(data, "n1", "link"));
    const claim = claimDataDir(options("--data", data, "--fresh"));
    assertEquals(claim.existing, false);
    claim.release();
    assertEquals([...Deno.readDirSync(data)].map(({ name }) => name), [MARKER_FILE]);
    assertEquals(Deno.readTextFileSync(join(dir, "outside")), "x");
  }));

Deno.test("claimDataDir() keeps all nodes and rejects overlapping ports unless --fresh is given", () =>
  withTempDir((dir) => {
    claimDataDir(options("--data", dir, "--port", "7201")).release();
    claimDataDir(options("--data", dir, "--nodes", "3")).release(); // The directory has no data yet.
    Deno.mkdirSync(join(dir, "n1"));
    const fewer = ["--data", dir, "--nodes", "2"];
    const shifted = ["--data", dir, "--port", "7003"];
    assertThrows(() => claimDataDir(options(...shifted)), ClusterError, "at least 3 away");
    claimDataDir(options("--data", dir, "--port", "7004")).release();
    claimDataDir(options("--data", dir, "--nodes", "5")).release();
    const again = claimDataDir(options(...fewer));
    assertEquals(again.roster, { numbers: [1, 2, 3, 4, 5], highest: 5, first: 3 });
    again.release();
    const fresh = claimDataDir(options(...fewer, ...shifted, "--fresh"));
    fresh.release();
    assertEquals(fresh.roster.numbers, [1, 2]);
  }));

Deno.test("only a given flag that differs from the existing cluster causes a warning", () => {
  const roster = { numbers: [1, 2, 3, 4], highest: 4, first: 3, readReplicas: [4] };
  const warn = (flags, view) =>
    describeOverriddenFlags(options(...flags.split(" ")), roster, view)
      .map((line) => /(--\S+) .* cluster has (.*?);/.exec(line).slice(1).join(" "));
  const view = { routing: [{}, {}], copies: 1 };
  assertEquals(warn("--no-redis", view), []);
  assertEquals(warn("--nodes 3 --read-replicas 1 --partitions 2 --replicas 1", view), []);
  assertEquals(
    warn("--nodes 1 --read-replicas 0 --partitions 8 --replicas 3", view),
    ["--nodes 3", "--read-replicas 1", "--partitions 2", "--replicas 1"],
  );
  assertEquals(warn("--partitions 8", undefined), ["--partitions its own number"]);
});

Deno.test("claimDataDir() remembers read replicas, which do not count toward --nodes", () =>
  withTempDir((dir) => {
    const rosterFor = (...args: string[]) => {
      const claim = claimDataDir(options("--data", dir, ...args));
      claim.release();
      return claim.roster;
    };
    const first = rosterFor("--read-replicas", "1");
    assertEquals(first, { numbers: [1, 2, 3, 4], highest: 4, first: 3, readReplicas: [4] });
    Deno.mkdirSync(join(dir, "n1"));
    assertEquals(rosterFor("--nodes", "3"), first);
    const { numbers, readReplicas } = rosterFor("--nodes", "4", "--read-replicas", "2");
    assertEquals([numbers.length, readReplicas], [6, [4, 6]]);
  }));

Deno.test("claimDataDir() remembers sites beside other read replicas, with their last figures", () =>
  withTempDir((dir) => {
    const start = (flags: string, change = (roster) => roster) => {
      const parsed = options("--data", dir, ...flags.split(" "));
      const claim = claimDataDir(parsed);
      claim.note(change(claim.roster));
      claim.release();
      Deno.mkdirSync(join(dir, "n1"), { recursive: true });
      return listNodes(claim.roster, parsed).filter(({ role }) => role === "read-replica")
        .map(({ name, site }) => site ? `${name} ${Object.values(site).join(" ")}` : name);
    };
    assertEquals(start("--site eu=80 --read-replicas 1"), ["n4", "n5 eu 80"]);
    assertEquals(start("--client-site eu --read-replicas 1"), ["n4", "n5 eu 80"]);
    const changed = ["n4", "n5 eu 20 1000000", "n6 asia 150"];
    assertEquals(start("--site asia=150 --site eu=20,8mbit"), changed);
    assertEquals(start("--nodes 3", (roster) => withoutNode(roster, 5)), changed);
    assertEquals(start("--site eu=80"), ["n4", "n6 asia 150", "n7 eu 80"]);
    const rejected = {
      "--client-site mars": "the sites are asia, eu",
      "--fresh --client-site eu": "has no --site",
      "--dial-override n2=127.0.0.1:1": "cluster with sites",
      "--read-replicas 6 --site us=1": "at most 8 read replicas",
      "--site eu": "NAME=MS",
    };
    for (const [flags, reason] of Object.entries(rejected)) {
      assertThrows(() => start(flags), ClusterError, reason);
    }
    assertEquals(start("--nodes 3"), ["n4", "n6 asia 150", "n7 eu 80"]);
    assertEquals(start("--fresh"), []);
  }));

function node(name: string, changes: Partial<NodeStatus> = {}): NodeStatus {
  const view = (partition: number) => ({ partition, term: 2, leader: "n1" });
  return { name, pid: 1, state: "ready", partitions: [view(0), view(1)], ...changes };
}

Deno.test("isReady() requires every node to be ready and every partition to have a leader", () => {
  assert(isReady([node("n1"), node("n2")]));
  assert(!isReady([node("n1"), node("n2", { state: "not ready" })]));
  assert(!isReady([node("n1", { partitions: node("n1").partitions.slice(0, 1) })]));
  const leaderless = { partition: 1, term: 2, leader: undefined };
  assert(!isReady([node("n1", { partitions: [node("n1").partitions[0], leaderless] })]));
});

Deno.test("statusLine() counts the leaders of many partitions", () => {
  const partitions = Array.from({ length: 6 }, (_, partition) => ({
    partition,
    term: 1,
    leader: partition === 5 ? undefined : partition % 2 === 0 ? "n1" : "n2",
  }));
  assertEquals(
    statusLine([node("n1", { partitions }), node("n2", { partitions: [] })]),
    "status: n1 ready, n2 ready | leaders of 5 partitions: n1 2, n2 2, none 1",
  );
});

Deno.test("statusLine() uses the leader with the highest term", () => {
  const stale = node("n2", {
    partitions: [{ partition: 1, term: 1, leader: "n2" }],
  });
  assertEquals(
    statusLine([node("n1"), stale]),
    "status: n1 ready, n2 ready | leaders of 1 partition: n1 1, n2 0",
  );
});

function movingView(changes) {
  const member = (nodeId: string, name: string) => ({ nodeId, name, state: "active", replicas: 3 });
  return {
    name: "n1",
    epoch: 5,
    members: [member("a", "n1"), member("d", "n4")],
    partitions: [],
    routing: [],
    moves: [],
    ...changes,
  };
}

const MOVE = {
  partition: 2,
  beganEpoch: 5,
  adding: ["d"],
  removing: ["a"],
  phase: "learning",
  cancelled: false,
};

Deno.test("MoveProgress reports only the start and the end of a move", () => {
  const progress = new MoveProgress();
  const copying = { ...MOVE, progress: [{ nodeId: "d", lag: 12 }] };
  const leader = movingView({ name: "n2", moves: [copying] });
  const other = movingView({ moves: [MOVE] });
  assertEquals(progress.update([other, leader]), ["partition 2: n1 -> n4, copying"]);
  assertEquals(progress.update([other, leader]), []);
  const promoted = movingView({ epoch: 6, moves: [{ ...MOVE, phase: "promoted" }] });
  assertEquals(progress.update([leader, promoted]), []);
  assertEquals(progress.update([leader, movingView({ epoch: 7 })]), ["partition 2: done"]);
  assertEquals(progress.done, 1);
});

Deno.test("isSettled() requires the planner's view and no waiting or running moves", () => {
  assert(!isSettled([]));
  assert(!isSettled([movingView({})]));
  assert(!isSettled([movingView({ plan: { waiting: 2, blocked: [] } })]));
  assert(!isSettled([movingView({ moves: [MOVE], plan: { waiting: 0, blocked: [] } })]));
  assert(isSettled([movingView({}), movingView({ plan: { waiting: 0, blocked: [] } })]));
});

/** Returns a poll of four members and eight partitions, in which no move is planned. */
function idlePoll(replicas, reachable = true) {
  const members = ["n1", "n2", "n3"].map((name) => ({ name, state: "active", reachable: true }));
  members.push({ name: "n4", state: "active", replicas, reachable });
  return [movingView({ members, copies: 3, routing: Array(8), plan: { waiting: 0, blocked: [] } })];
}

Deno.test("cluster:add waits for the new member's share, although no move is planned", () => {
  const wait = new ShareWait("n4");
  assert(!wait.isOver(idlePoll(0, false), 0));
  assert(!wait.isOver(idlePoll(0), 25_000));
  assert(!wait.isOver(idlePoll(5), 40_000));
  assert(wait.isOver(idlePoll(6), 41_000));
});

Deno.test("cluster:add gives up on a silent member, and accepts a smaller share otherwise", () => {
  const waitLong = (views) => {
    const wait = new ShareWait("n4");
    return [0, 600_000].map((nowMs) => wait.isOver(views, nowMs));
  };
  assertThrows(() => waitLong(idlePoll(1, false)), ClusterError, "no response from n4");
  assertThrows(() => waitLong([]), ClusterError, "gave up");
  assertEquals(waitLong(idlePoll(4)), [false, true]);
});

Deno.test("StopRequests merges signals within 500 ms and treats later ones as force", () => {
  const requests = new StopRequests();
  assertEquals(requests.signal(1000), "stop");
  assertEquals(requests.signal(1499), "nothing");
  assertEquals(requests.orphaned(3000), "nothing");
  assertEquals(requests.signal(4000), "force");
  const orphan = new StopRequests();
  assertEquals(
    [orphan.orphaned(0), orphan.signal(100), orphan.signal(5000)],
    ["stop", "nothing", "force"],
  );
});

Deno.test("programOf() classifies the processes in an npm launcher chain", () => {
  assertEquals(classifyProcess(["npm exec deno@2.9.11 task cluster"]), "launcher");
  assertEquals(classifyProcess(["node", "/usr/bin/npx", "-y", "deno"]), "launcher");
  assertEquals(classifyProcess(["/usr/bin/node", "/npm/bin/npx-cli.js"]), "launcher");
  assertEquals(classifyProcess(["sh", "-c", "'deno' task cluster"]), "shell");
  assertEquals(classifyProcess(["deno", "task", "cluster"]), "other");
  assertEquals(classifyProcess(["node", "/x/bin/deno.cjs"]), "other");
  assertEquals(classifyProcess(["-bash"]), undefined);
  assertEquals(classifyProcess(["bash"]), undefined);
  assertEquals(classifyProcess(["sshd: user"]), undefined);
  assertEquals(classifyProcess([]), undefined);
});

const TASK = 30, SHELL = 20, NPX = 10;
const CHAIN: Ancestor[] = [
  { pid: TASK, parentPid: SHELL, program: "other" },
  { pid: SHELL, parentPid: NPX, program: "shell" },
  { pid: NPX, parentPid: 5, program: "launcher" },
];

function reading(changes: Record<number, Partial<ProcessInfo> | undefined> = {}) {
  const table = new Map<number, ProcessInfo>();
  for (const { pid, parentPid } of CHAIN) {
    if (pid in changes && changes[pid] === undefined) continue;
    const info = { pid, parentPid, alive: true, paused: false, sleeps: 4 };
    table.set(pid, { ...info, ...changes[pid] });
  }
  return table;
}

Deno.test("ChainJudge detects a launcher that exits or is interrupted", () => {
  const verdict = (changes: Parameters<typeof reading>[0]) => {
    const check = new LauncherMonitor(CHAIN);
    assertEquals(check.check(reading(), true), undefined);
    assertEquals(check.check(reading({ [NPX]: { parentPid: 1 } }), true), undefined);
    return check.check(reading(changes), true) ?? "";
  };
  assertStringIncludes(verdict({ [NPX]: undefined }), "gone");
  assertStringIncludes(verdict({ [NPX]: { alive: false } }), "gone");
  assertStringIncludes(verdict({ [SHELL]: { parentPid: 1 } }), "gone");
  assertStringIncludes(verdict({ [TASK]: { parentPid: 1 } }), "gone");
  assertStringIncludes(verdict({ [SHELL]: { sleeps: 5 } }), "interrupted");
  assertEquals(verdict({ [TASK]: { sleeps: 500 }, [NPX]: { sleeps: 500 } }), "");
});

Deno.test("ChainJudge does not mistake a pause for an interrupt", () => {
  const check = new LauncherMonitor(CHAIN);
  check.check(reading(), true);
  assertEquals(check.check(reading({ [SHELL]: { sleeps: 5 } }), false), undefined);
  assertEquals(check.check(reading({ [SHELL]: { sleeps: 5 } }), true), undefined);
  const paused = { [TASK]: { paused: true }, [SHELL]: { sleeps: 6 } };
  assertEquals(check.check(reading(paused), true), undefined);
  assertEquals(check.check(reading({ [SHELL]: { sleeps: 7 } }), true), undefined);
});

Deno.test("parseStatusFiles() and parsePs() parse /proc and ps output", () => {
  const status = (pid: number, state: string) =>
    `Name:\tsh\nUmask:\t0022\nState:\t${state}\nTgid:\t${pid}\nPid:\t${pid}\nPPid:\t7\n` +
    "TracerPid:\t0\nvoluntary_ctxt_switches:\t12\nnonvoluntary_ctxt_switches:\t3\n";
  const text = status(41, "S (sleeping)") + status(42, "Z (zombie)") + status(43, "T (stopped)");
  const files = parseStatusFiles(text);
  assertEquals(files[0], { pid: 41, parentPid: 7, alive: true, paused: false, sleeps: 12 });
  assertEquals(files.map(({ alive }) => alive), [true, false, true]);
  assertEquals(files.map(({ paused }) => paused), [false, false, true]);
  assertEquals(parsePs("  41     7 Ss\n  42     7 Z+\n"), [
    { pid: 41, parentPid: 7, alive: true, paused: false, sleeps: undefined },
    { pid: 42, parentPid: 7, alive: false, paused: false, sleeps: undefined },
  ]);
  assertEquals(parseStatusFiles(""), []);
});
