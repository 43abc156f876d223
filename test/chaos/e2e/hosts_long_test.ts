// Tests `--hosts` through real SSH connections, on the machines of `ssh_hosts.ts`.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { cpSync } from "node:fs";
import { bundleProgram } from "../../../chaos/hosts/bundles.ts";
import { shellQuote } from "../../../chaos/options.ts";
import { ROOT } from "../../../scripts/support/bundle.ts";
import { sleep, until } from "../../../scripts/support/wait.ts";
import { lacksHosts, SshHosts } from "../ssh_hosts.ts";

/** Number of cases that run concurrently. They mostly wait, and they share no machines. */
const LANES = 3;
const CLEAN_UP_TIMEOUT_MS = 30_000;
const FAULT_TIMEOUT_MS = 120_000;

const AWKWARD = ["a b", "$(touch /var/tmp/x)", "`id`; exit", 'it\'s "so"\\', "*", "~", "", "é\n|&"];
/** Logs its arguments and a variable, and then runs the planted Raft store. */
const START = `#!/bin/sh
printf '<%s>' "$NOTE" "$@"; echo
LISTEN_HOST=$1; shift; export LISTEN_HOST; exec deno run -A --no-code-cache "$@"`;

const cases = [];

Deno.test("runs on hosts", { ignore: lacksHosts("etcd", "redis-server") }, async (t) => {
  const concurrently = { sanitizeExit: false, sanitizeOps: false, sanitizeResources: false };
  // The last case waits longest, so it starts first.
  await Promise.all(Array.from({ length: LANES }, async () => {
    while (cases.length > 0) await t.step({ ...cases.pop(), ...concurrently });
  }));
});

function test(name, body, withoutDeno = []) {
  const fn = async () => {
    await using net = await SshHosts.start(withoutDeno);
    Deno.copyFileSync(new URL("../planted/raft.ts", import.meta.url), `${net.work}/raft.ts`);
    Deno.writeTextFileSync(`${net.work}/start`, START, { mode: 0o755 });
    await body(net);
  };
  cases.push({ name, fn });
}

function store(...words) {
  const command = `./start {host} raft.ts {port} {name} {named-peers} {data}`;
  // A longer value would be hidden in the log, as a possible secret.
  return ["--system", `cmd:NOTE='$PWD;' ${command} ${words.map(shellQuote).join(" ")}`];
}

const flags = (text) => `--rate 30 --seed 1 ${text}`.split(" ");

/** Starts a run, and returns once `b` has a rule that drops packets and a paused node. */
async function startFaults(net) {
  const faults = "partition-shattered+pause-all --fault-duration 5m --time-limit 5m";
  const chaos = net.chaos(
    ...store("none"),
    ...flags(`--hosts a,b --nemesis ${faults} --fault-interval 100ms --concurrency 2`),
  );
  await until("b suffers both faults", FAULT_TIMEOUT_MS, async () => {
    // Each look starts four processes.
    await sleep(300);
    const said = await net.hosts.b.shell("nft list ruleset; ps -eo stat=");
    return said.includes(" drop") && /^T/m.test(said);
  }).catch((cause) => Promise.reject(new Error(`${cause.message}: ${chaos.output}`)));
  return chaos;
}

async function awaitCleanUp(net) {
  let left;
  await until("nothing is left", CLEAN_UP_TIMEOUT_MS, async () => {
    await sleep(1000);
    return (left = await net.listLeftovers()).length === 0;
  }).catch(() => assertEquals(left, []));
}

Deno.test("the agent can be bundled from an installed package", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  try {
    const root = `${dir}/node_modules/pontoon/`;
    const manifests = ["deno.json", "deno.lock", "package.json", "src/import_map.json"];
    for (const name of ["chaos", "checker", "scripts", "src/platform", ...manifests]) {
      cpSync(ROOT + name, root + name, { recursive: true });
    }
    const bundle = await bundleProgram(`${root}chaos/hosts/agent.ts`, root);
    assertStringIncludes(new TextDecoder().decode(bundle), "SSH_CONNECTION");
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

for (const [system, logged] of [["pontoon", "node.started"], ["etcd", '"level"']]) {
  test(`${system} holds under kills, pauses and partitions, which spare all else`, async (net) => {
    await net.hosts.a.shell("nft add table inet other; setsid -f sleep 900 >/dev/null 2>&1");
    const before = await net.listLeftovers();
    const chaos = net.chaos(...flags(
      `--system ${system} --hosts a,b,c --nemesis partition-leader+kill-leader+pause-leader ` +
        "--schedule sequential --time-limit 2s --recovery-time 15s --fault-interval 200ms " +
        "--fault-duration 500ms --failover-time 20s",
    ));
    assertEquals(await chaos.code, 0, chaos.output);
    assertMatch(chaos.output, /Left out, because the runner never sets a host's clock: clock-jump/);
    const { faults, command } = JSON.parse(chaos.read("results.json"));
    assertEquals(new Set(faults.filter(({ bit }) => bit).map(({ kind }) => kind)).size, 3);
    assertStringIncludes(command, "--hosts a,b,c");
    assertMatch(chaos.read("index.html"), /<td>n\d \| n\d n\d<\/td>/);
    for (const node of ["n1", "n2", "n3"]) {
      assertStringIncludes(chaos.read(`nodes/${node}.log`), logged);
    }
    const withoutStates = (lines) => lines.map((line) => line.replace(/ [A-Z]\S* +/, " "));
    assertEquals(withoutStates(await net.listLeftovers()), withoutStates(before));
  }, system === "etcd" ? ["b"] : []);
}

test("a planted stale read is found, and arguments stay text", async (net) => {
  const chaos = net.chaos(
    ...store("deposed-read", ...AWKWARD),
    ...flags(
      "--hosts a,b,c --nemesis partition-leader --time-limit 60s --concurrency 18 --rate 60",
    ),
  );
  assertEquals(await chaos.code, 1, chaos.output);
  assertMatch(chaos.output, /Stale read: .* a leader partition \(n\d \| n\d n\d\)/);
  const log = chaos.read("nodes/n3.log");
  assert(log.startsWith("<$PWD;>"), log);
  assertStringIncludes(log, AWKWARD.map((word) => `<${word}>`).join(""));
  assertEquals(await net.listLeftovers(), []);
});

const MODULE = `
import { writeFileSync } from "node:fs";
export default {
  faults: { wipe: { whileStopped() {} } },
  command({ name, host, port, dataDir, peers }) {
    writeFileSync(dataDir + "/greeting", "written for " + name + " in " + dataDir);
    const named = peers.map((peer) => peer.name + "=" + peer.address).join();
    const script = 'cat "$6/greeting"; id -un; exec ./start "$@"';
    return ["sh", "-c", script, "./start", host, "raft.ts", port, name, named, dataDir];
  },
  connect({ host, port }) {
    const send = async (key, init) => {
      const response = await fetch("http://" + host + ":" + port + "/key/" + key, init);
      const text = await response.text();
      if (response.status >= 500) throw Object.assign(new Error(text), { notApplied: response.status === 503 });
      return response.status === 404 ? undefined : JSON.parse(text).value;
    };
    return {
      get: (key) => send(key),
      put: (key, value) => send(key, { method: "PUT", body: JSON.stringify(value) }),
    };
  },
};`;

test("a module runs with its files as a user who may not run nft, without partitions", async (net) => {
  Deno.writeTextFileSync(`${net.work}/system.js`, MODULE);
  const chaos = net.chaos(...flags(
    "--system ./system.js --hosts guest@a,guest@b,c --nemesis all --time-limit 3s",
  ));
  assertEquals(await chaos.code, 0, chaos.output);
  assertMatch(chaos.output, /because guest@a does not let this user run nft .*: partition, loss/);
  assertMatch(chaos.output, /host's disk: power-cut, .*wipe/);
  assertMatch(chaos.read("nodes/n2.log"), /^written for n2 in \/var\/tmp\/\S+\/n2guest\n/);
  assertEquals(await net.listLeftovers(), []);
});

/** Increments a counter on the master that the node's sentinel announces. */
const SENTINEL_WORKLOAD = `
async function ask(socket, command) {
  await socket.write(new TextEncoder().encode(command + "\\r\\n"));
  const bytes = new Uint8Array(100);
  return new TextDecoder().decode(bytes.subarray(0, await socket.read(bytes))).split("\\r\\n");
}
export default {
  kinds: ["add"],
  async openClient({ host, ports }) {
    const sentinel = await Deno.connect({ hostname: host, port: ports.sentinel });
    const [, , hostname, , port] = await ask(sentinel, "SENTINEL GET-MASTER-ADDR-BY-NAME chaos");
    return await Deno.connect({ hostname, port: Number(port) });
  },
  *generate() { for (;;) yield { f: "add" }; },
  perform: async (_, { client }) => Number((await ask(client, "INCR n"))[0].slice(1)),
  model: { init: () => 0, step: (n, { output = n + 1 }) => output === n + 1 ? output : undefined },
};`;

test("a workload reaches the address that Sentinel announces", async (net) => {
  // The runner's machine reaches no registry, so its client must be in the cache.
  await import("ioredis");
  Deno.writeTextFileSync(`${net.work}/mine.js`, SENTINEL_WORKLOAD);
  const chaos = net.chaos(...flags(
    "--system redis-sentinel --hosts a,b --workload ./mine.js --nemesis none --time-limit 2s",
  ));
  assertEquals(await chaos.code, 0, chaos.output);
  assertEquals(await net.listLeftovers(), []);
});

test("each host's obstacle is named before any node starts", async (net) => {
  const refuse = async (args, ...patterns) => {
    const chaos = net.chaos(...args);
    assertEquals(await chaos.code, 2, chaos.output);
    for (const pattern of patterns) assertMatch(chaos.output, pattern);
  };
  await refuse(
    flags("--hosts stranger,sshd@b,c"),
    /host stranger: Host key verification failed/,
    /host sshd@b: /,
  );
  await refuse(flags("--hosts a,guest@a"), /host guest@a: a has the same address/);
  await refuse(
    ["--system", "cmd:absent {port}", ...flags("--hosts a,b --nemesis kill")],
    /host a: Cannot find the program absent on the PATH\n.*host b: Cannot find/,
  );
  await net.hosts.b.shell(`nft 'add table inet wall; add chain inet wall in {
    type filter hook input priority 0; tcp dport 7001 ip saddr != 10.214.0.1 reject with tcp reset; }'`);
  await refuse(
    [...store(), ...flags("--hosts a,b --nemesis kill")],
    /host a: it cannot reach b at/,
  );
  assertEquals(await net.listLeftovers(), ["b: table inet wall"]);
});

test("a run has its hosts to itself, and leaves nothing after SIGKILL of the runner", async (net) => {
  const chaos = await startFaults(net);
  const second = net.chaos(...store(), ...flags("--hosts a --nemesis none"));
  assertEquals(await second.code, 2, second.output);
  assertStringIncludes(second.output, "another chaos run is using it");
  await chaos.signal("SIGKILL");
  await awaitCleanUp(net);
  await chaos.code;
});

test("a host cleans up after SIGKILL of its agent, and the run is unknown", async (net) => {
  const chaos = await startFaults(net);
  const pid = await net.hosts.a.shell("exec pgrep --full 'agent.js serve'");
  await net.hosts.a.shell(`kill -KILL ${pid}`);
  assertEquals(await chaos.code, 2, chaos.output);
  assertMatch(chaos.output, /^unknown: .*the runner lost the host a/m);
  await awaitCleanUp(net);
});

test("a host that falls silent heals and stops its node, and is no violation", async (net) => {
  const chaos = await startFaults(net);
  await net.runner.shell("ip link set to-b nomaster");
  assertEquals(await chaos.code, 2, chaos.output);
  await awaitCleanUp(net);
  assertMatch(chaos.output, /^unknown: .*the runner lost the host b: it did not answer/m);
  assertStringIncludes(chaos.read("nodes/n2.log"), "<raft.ts>");
});
