// Runs the built-in tills, and a user's till with the SDK, at real edge proxies.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { parseCommand } from "../../../chaos/cli/cli_options.ts";
import { ONE_TURN, runEnough } from "../run_enough.ts";

const SDK = new URL("../../../src/client/mod.ts", import.meta.url);
/** Sells from the proxy's copy into its outbox. The final read is at the cluster. */
const TILL = `
import { connect } from "${SDK}";
const toUrl = ({ host, port }) => "http://" + host + ":" + port;
let home;
const till = {
  kinds: ["sell"],
  reads: ["audit"],
  edgePrefixes: ["prices/"],
  openClient: ({ members }) => connect(members.map(toUrl), { timeoutMs: 2000 }),
  closeClient: (kv) => kv.close(),
  setup: () => [{ f: "price" }],
  *generate() { for (let id = 1;; id++) yield { f: "sell", id }; },
  async perform({ f, id }, node) {
    const kv = node.client;
    if (f === "price") {
      home = toUrl(node);
      return void await kv.set("prices/tea", 3);
    }
    if (f === "sell") {
      const { value } = await kv.get("prices/tea", { consistency: "stale" });
      await kv.atomic().increment("takings", value).submit("sales/" + id);
      return node.name;
    }
    const shop = await connect(toUrl(node.edges[0]));
    const entries = await Array.fromAsync(shop.outbox.list()).finally(() => shop.close());
    return { at: node.name, count: entries.length, takings: (await kv.get("takings")).value };
  },
  finalReads: () => [{ f: "audit" }],
  check(history) {
    const { at, count, takings } = history.findLast(({ type }) => type === "ok").output;
    const sold = history.filter(({ f, output }) => f === "sell" && output === "shop").length;
    const isRight = /^n\\d$/.test(at) && sold > 0 && count >= sold && Number(takings) === 3 * count;
    return isRight ? [] : [JSON.stringify({ at, sold, count, takings })];
  },
};`;

async function runTill(members: string, flags: string) {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  try {
    Deno.writeTextFileSync(`${dir}/till.js`, `${TILL}\nexport default { ...till, ${members} };`);
    const args = `--edge shop=20 --nodes 1 --nemesis none --rate 60 --concurrency 3 ${flags}`;
    const { runs } = parseCommand([...args.split(" "), "--workload", `${dir}/till.js`], () => 1);
    return await runEnough(runs[0]);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("tills sell at two proxies through cuts, and through kills of proxies and nodes", async () => {
  const step = parseCommand(["--series"], () => 1).runs.find(({ workload }) =>
    workload === "tills"
  );
  const { valid, reason, gates } = await runEnough({
    ...step,
    ...{ ...ONE_TURN, nemeses: ["kill-leader", "kill-all"], timeLimitMs: 6000, rate: 150 },
  });
  assertEquals(valid, true, reason);
  assertEquals(gates.filter(({ name }) => name.includes("pending entries")).length, 2);
});

Deno.test("a user's till sells through the proxy, and checks the result at the cluster", async () => {
  const { valid, reason, gates } = await runTill("", "--time-limit 4s");
  assertEquals(valid, true, reason);
  assert(gates.some(({ name }) => name.includes("pending entries")));
});

Deno.test("a run does not hold if a user's till goes around the proxy", async () => {
  const sometimes = `async perform(op, node) {
    if (op.id % 5 === 0) await (await fetch(home + "/key/prices/tea")).text();
    return await till.perform(op, node);
  }`;
  const always = `openClient: undefined, finalReads: undefined, setup: undefined, check: () => [],
    perform: () => null`;
  for (
    const [members, proof] of [[sometimes, /sell connected to n1/], [always, /got no request/]]
  ) {
    const { valid, reason } = await runTill(members, "--time-limit 800ms");
    assertEquals(valid, "unknown", reason);
    assertMatch(reason, proof);
  }
});
