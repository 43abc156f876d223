// Unit tests of the Maelstrom support: large integers, topologies, services, the network and flags.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { type Command, parseCommand, UsageError } from "../../chaos/cli/cli_options.ts";
import { canonicalJson, parseJson } from "../../chaos/maelstrom/json.ts";
import { type Message, Network } from "../../chaos/maelstrom/network.ts";
import { isDefinite } from "../../chaos/maelstrom/rpc.ts";
import {
  lastWriteWinsStore,
  linearizableStore,
  sequentialStore,
  type Service,
  timestampOracle,
} from "../../chaos/maelstrom/services.ts";
import { buildTopology } from "../../chaos/maelstrom/topology.ts";
import { possibleSums } from "../../chaos/maelstrom/workloads/counters.ts";
import { formatCommand } from "../../chaos/options.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { CLIENT } from "../../chaos/systems/network_layout.ts";

Deno.test("parseJson() preserves integers of any length", () => {
  const text = '{"a":[12345678901234567890,-9223372036854775807,1.5],"b":"1234567890123456789"}';
  assertEquals(JSON.stringify(parseJson(text)), text);
  assert(
    canonicalJson(parseJson("12345678901234567890")) !==
      canonicalJson(parseJson("12345678901234567891")),
  );
  assertEquals(canonicalJson({ b: 1, a: { d: 2, c: 3 } }), '{"a":{"c":3,"d":2},"b":1}');
});

Deno.test("neighboursOf() builds grid, line, total and tree topologies", () => {
  const names = ["a", "b", "c", "d", "e"];
  // a b c
  // d e
  assertEquals(buildTopology("grid", names), {
    a: ["b", "d"],
    b: ["a", "c", "e"],
    c: ["b"],
    d: ["a", "e"],
    e: ["b", "d"],
  });
  assertEquals(buildTopology("line", names).c, ["b", "d"]);
  assertEquals(buildTopology("total", names).c, ["a", "b", "d", "e"]);
  assertEquals(buildTopology("tree", names), {
    a: ["b", "c"],
    b: ["a", "d", "e"],
    c: ["a"],
    d: ["b"],
    e: ["b"],
  });
  assertEquals(buildTopology("tree4", names).a, ["b", "c", "d", "e"]);
  assertEquals(buildTopology("tree3", ["a"]), { a: [] });
});

Deno.test("possibleSums() returns every sum that indeterminate adds allow", () => {
  assertEquals([...possibleSums(10, [1, -3])].sort((a, b) => a - b), [7, 8, 10, 11]);
});

Deno.test("isDefinite() matches the protocol's definite error codes", () => {
  const codes = Array.from({ length: 31 }, (_, code) => code);
  assertEquals(codes.filter(isDefinite), [1, 10, 11, 12, 14, 20, 21, 22, 30]);
  assert(!isDefinite(1000));
});

/** Returns read, write and cas functions for one client of a service. */
function clientOf(service: Service, client: string) {
  return {
    read: (key: string) => {
      const { value, code } = service(client, { type: "read", key });
      return value ?? `error ${code}`;
    },
    write: (key: string, value: number) => service(client, { type: "write", key, value }).type,
    cas: (key: string, from: number, to: number, more = {}) => {
      const { type, code } = service(client, { type: "cas", key, from, to, ...more });
      return code ?? type;
    },
  };
}

Deno.test("lin-kv and seq-kv behave like a register for a single client", () => {
  for (const service of [linearizableStore(), sequentialStore(seededRandom(1))]) {
    const { read, write, cas } = clientOf(service, "n1");
    assertEquals(read("x"), "error 20");
    assertEquals(cas("x", 0, 1), 20);
    assertEquals(cas("x", 0, 1, { create_if_not_exists: true }), "cas_ok");
    assertEquals([read("x"), cas("x", 2, 3), cas("x", 1, 3), read("x")], [1, 22, "cas_ok", 3]);
    assertEquals([write("x", 4), read("x")], ["write_ok", 4]);
    assertEquals(service("n1", { type: "delete", key: "x" }).code, 10);
  }
});

Deno.test("seq-kv returns stale but monotonic reads to other clients", () => {
  const service = sequentialStore(seededRandom(7));
  const [one, two] = [clientOf(service, "n1"), clientOf(service, "n2")];
  let last = 0;
  let stale = 0;
  for (let value = 1; value <= 200; value++) {
    one.write("x", value);
    assertEquals(one.read("x"), value);
    const seen = two.read("x");
    const number = typeof seen === "number" ? seen : 0;
    assert(number >= last, `${number} after ${last}`);
    if (number < value) stale++;
    last = number;
  }
  assert(stale > 100, `${stale} of 200 reads were stale`);
  two.write("y", 1);
  assertEquals(two.read("x"), 200);
});

Deno.test("lww-kv loses acknowledged writes", () => {
  const service = lastWriteWinsStore(seededRandom(7));
  const client = clientOf(service, "n1");
  let wrong = 0;
  for (let value = 1; value <= 200; value++) {
    client.write("x", value);
    if (client.read("x") !== value) wrong++;
  }
  assert(wrong > 20 && wrong < 180, `${wrong} of 200 reads missed the write before`);
});

Deno.test("lin-tso returns increasing timestamps", () => {
  const service = timestampOracle();
  assertEquals([0, 1, 2].map(() => service("n1", { type: "ts" }).ts), [0, 1, 2]);
});

function message(src: string, dest: string, type = "x"): Message {
  return { src, dest, type, text: JSON.stringify({ src, dest, body: { type } }) };
}

Deno.test("network faults affect only the chosen links and directions", async () => {
  const random = seededRandom(1);
  const network = new Network(["n1", "n2"], { latencyMs: 0, latencyShape: "constant", random });
  const got: string[] = [];
  for (const id of ["n1", "n2", "c1"]) network.attach(id, ({ src }) => got.push(`${src}>${id}`));
  const talk = () => {
    got.length = 0;
    for (const [a, b] of [["n1", "n2"], ["n2", "n1"], ["c1", "n2"], ["n2", "c1"]] as const) {
      network.send(message(a, b));
    }
    return got.join(" ");
  };
  await network.set([{ from: "n1", to: "n2" }], { kind: "blackhole" });
  assertEquals(talk(), "n2>n1 c1>n2 n2>c1");
  await network.heal();
  await network.set([{ from: CLIENT, to: "n2" }], { kind: "blackhole", direction: "backward" });
  assertEquals(talk(), "n1>n2 n2>n1 c1>n2");
  await network.set(network.all, { kind: "hold" });
  assertEquals(talk(), "");
  await network.heal();
  assertEquals(got.length, 4);
  await network.set(network.all, { kind: "repeat", twice: 1, late: 0, renewMs: 1 });
  talk();
  assertEquals(got.length, 8);
  await network.set(network.all, { kind: "loss", chance: 0.5 });
  let arrived = 0;
  for (let i = 0; i < 100; i++) arrived += talk() === "" ? 0 : got.length;
  assert(arrived > 120 && arrived < 280, `${arrived} of 400 arrived`);
  const { lost, types } = network.traffic;
  assertEquals([lost > 100, types[0]![0]], [true, "x"]);
  await network.close();
});

function planned(line: string): Command & { kind: "runs" } {
  return parseCommand(line.split(" "), () => 5) as Command & { kind: "runs" };
}

Deno.test("Maelstrom's flags have their original meaning, and invalid values are rejected", () => {
  const { runs } = planned(
    "-w broadcast --bin ./node --node-count 25 --time-limit 20 --rate 100 --latency 100 " +
      "--topology tree4 --nemesis partition --availability total --concurrency 2n " +
      "--consistency-models read-committed,serializable",
  );
  const [{ system, workload, nodes, concurrency, timeLimitMs, nemeses, maelstrom }] = runs as [
    typeof runs[number],
  ];
  assertEquals([system, workload, nodes, concurrency], ["maelstrom:./node", "broadcast", 25, 50]);
  assertEquals([timeLimitMs, nemeses], [20_000, ["partition"]]);
  assertEquals(maelstrom?.firstNode, 0);
  assertEquals([maelstrom?.latencyMs, maelstrom?.availability], [100, 1]);
  assertEquals(maelstrom?.consistency, ["read-committed", "serializable"]);
  const again = formatCommand(runs[0]!).replace("deno task chaos ", "");
  assertEquals(planned(again).runs, runs);
  assertEquals(planned("--bin x --nodes n1,n2,n3").runs[0]!.nodes, 3);
  for (
    const [flags, words] of [
      ["--bin x -w register", "--workload must be one of echo"],
      ["--latency 5", "--latency requires a system of the form maelstrom:"],
      ["--bin x --latency fast", "--latency must be an integer"],
      ["--bin x --topology star", "--topology must be one of grid"],
      ["--bin x --availability 2", "--availability must be total"],
      ["--bin x --consistency-models best", "--consistency-models must list models"],
    ] as const
  ) {
    const error = assertThrows(() => planned(flags), UsageError);
    assert(error.message.includes(words), error.message);
  }
});
