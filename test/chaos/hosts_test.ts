// Tests the planning of runs with `--hosts`. `e2e/hosts_long_test.ts` executes such runs.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { parseCommand, UsageError } from "../../chaos/cli/cli_options.ts";
import { listNamedPaths } from "../../chaos/hosts/install.ts";
import { formatCommand } from "../../chaos/options.ts";
import { networkLayout } from "../../chaos/systems/network_layout.ts";
import { parseLeaderResponse } from "../../chaos/systems/program/command.ts";

function plan(text, canCutLinks = true) {
  return parseCommand(text.split(" "), () => 1, undefined, canCutLinks).runs;
}

const listNemeses = (runs) => [...new Set(runs.flatMap(({ nemeses }) => nemeses))];

Deno.test("--hosts sets the number of nodes, and a run's command repeats it", () => {
  const [run] = plan("--hosts a,root@b,ssh://c:2222,d,e");
  assertEquals(run.nodes, 5);
  const repeated = formatCommand(run).replace("deno task chaos ", "").replaceAll("'", "");
  assertEquals(plan(repeated), [run]);
});

Deno.test("--hosts rejects what ssh could take for an option, and flags that contradict it", () => {
  const rows = [
    ["--hosts=-oProxyCommand=x", "must list different machines"],
    ["--hosts a;b", "must list different machines"],
    ["--hosts a,,b", "must list different machines"],
    ["--hosts a,a", "must list different machines"],
    ["--hosts a,b --nodes 3", "--nodes must be 2"],
    ["--hosts a --net proxy", "--net cannot be used"],
    ["--hosts a --read-replicas 1", "--read-replicas cannot be used"],
    ["--hosts a --system maelstrom:./node", "Maelstrom node"],
    ["--hosts a,b --system mariadb", "must name one machine"],
    ["--hosts a,b --system deno-kv", "must name one machine"],
  ];
  for (const [text, message] of rows) assertThrows(() => plan(text), UsageError, message);
});

Deno.test("campaigns and series plan only the faults that hosts can suffer", () => {
  const etcd = "--hosts a,b,c --system etcd";
  assertEquals(listNemeses(plan(`${etcd} --nemesis each`)), [
    ...["kill", "pause", "swizzle", "transfer", "partition", "loss", "compact", "defragment"],
  ]);
  const series = listNemeses(plan("--hosts a,b,c --series"));
  assert(series.includes("partition-leader"));
  assertEquals(series.filter((name) => /^(clock|power|torn|lag|replace)/.test(name)), []);
  assertEquals(
    listNemeses(plan(etcd, false)).filter((name) => /partition|failover/.test(name)),
    [],
  );
  assertEquals(listNemeses(plan("--hosts a,b,c", false)), ["kill"]);
});

Deno.test("only the files that a command names within its folder are copied", () => {
  const root = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  try {
    const folder = `${root}/work`;
    for (const name of ["lib", "test"]) Deno.mkdirSync(`${folder}/${name}`, { recursive: true });
    for (const name of ["../outside", "python3", "store.py", "a.yml", "unnamed"]) {
      Deno.writeTextFileSync(`${folder}/${name}`, "");
    }
    const args = [
      "./store.py",
      "--config=a.yml",
      "test",
      "../outside",
      `${folder}/unnamed`,
      "",
      "7",
    ];
    assertEquals(
      listNamedPaths({ program: "python3", args, env: { PYTHONPATH: "./lib" }, folder }),
      ["store.py", "a.yml", "lib"],
    );
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});

Deno.test("a leader's address names its node, although all nodes have the same port", () => {
  const addresses = new Map([["n1", "192.0.2.1"], ["n2", "192.0.2.2"]]);
  const layout = networkLayout([...addresses.keys()], "logs", { addresses });
  const [first, second] = layout.locations;
  assertEquals(parseLeaderResponse(`http://${second.http}/`, first, layout).leader, "n2");
});
