// Upgrades real clusters of every release with a full stop (invariant: serving-floor). Each is
// killed under load, so its logs have uncommitted tails and open prepares.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { clusterView, isReady, TestCluster } from "../../scripts/support/cluster.ts";
import { run as runProgram } from "../../scripts/support/run.ts";
import { until } from "../../scripts/support/wait.ts";
import { SERVING_FLOOR } from "../../src/base/levels.ts";
import { connect } from "../../src/client/mod.ts";
import { run } from "../cli/terminal.ts";
import { buildRelease, commitNamed, RELEASES } from "../support/earlier_version.ts";

const WAIT_MS_MAX = 120_000;
const WRITERS = 6;
const ROUNDS_MIN = 5;
/** The releases without transactions across partitions. */
const ONE_PARTITION = ["711650c6", "a7bf8a5f"];
/** The release that is upgraded without one of its members. */
const INCOMPLETE = "2b2d2866";
const [LEVEL_1, LEVEL_15, LEVEL_29, LAST] = ["711650c6", "02ef80b9", "aa71d6fe", "c6718c3f"];

const ignore = RELEASES.some(({ commit }) => commitNamed(commit) === undefined);
// Installing software cannot provide the history, so this is always a skip and never a failure.
if (ignore) console.log("skipped: this clone's history lacks a release");

const findCheckout = (commit) => buildRelease(commitNamed(commit));
const listUrls = ({ nodes }) => nodes.map(({ http }) => `http://${http}`);

async function startRelease(commit, nodes = 3) {
  const cluster = TestCluster.start({ nodes, partitions: 3, checkout: findCheckout(commit) });
  await cluster.ready(WAIT_MS_MAX).catch(async (error) => {
    await cluster[Symbol.asyncDispose]();
    throw error;
  });
  return cluster;
}

/** Restarts the nodes from `checkout`, which is this one by default. */
async function restart(cluster, nodes, { checkout, flags } = {}) {
  await Promise.all(nodes.map((node) => cluster.kill(node)));
  for (const node of nodes) cluster.spawn(Object.assign(node, { checkout }), flags);
}

async function request(node, method, path, body?) {
  const headers = { "content-type": "application/json" };
  const response = await fetch(`http://${node.http}${path}`, { method, headers, body });
  return {
    status: response.status,
    tag: response.headers.get("etag"),
    json: await response.json(),
  };
}

/** Writers whose transactions each set four keys to the round's number, and add a key. */
class Ledger {
  /** The last round that each writer has had acknowledged. */
  rounds = Array(WRITERS).fill(0);
  #toPrefix;

  constructor(commit) {
    this.#toPrefix = (writer) => ONE_PARTITION.includes(commit) ? `{${writer}}/` : `${writer}/`;
  }

  /** Kills the cluster while every writer has a transaction in flight. */
  async killUnderLoad(cluster) {
    let isKilled = false;
    const writers = this.rounds.map(async (_, writer) => {
      while (!isKilled) {
        const round = this.rounds[writer] + 1;
        const then = [..."abcd", `round-${round}`]
          .map((name) => ({ op: "put", key: this.#toPrefix(writer) + name, value: `${round}` }));
        const node = cluster.nodes[writer % cluster.nodes.length];
        const sent = request(node, "POST", "/txn", JSON.stringify({ then }));
        if ((await sent.catch(() => {}))?.json.succeeded) this.rounds[writer] = round;
      }
    });
    try {
      await until("the load runs", WAIT_MS_MAX, () => Math.min(...this.rounds) >= ROUNDS_MIN);
    } finally {
      await Promise.all(cluster.nodes.map((node) => cluster.kill(node)));
      isKilled = true;
      await Promise.all(writers);
    }
  }

  /** Requires every acknowledged round, and all or nothing of the round that was in flight. */
  async check(kv) {
    for (const [writer, acknowledged] of this.rounds.entries()) {
      const prefix = this.#toPrefix(writer);
      const entries = await Array.fromAsync(kv.list({ prefix }));
      const found = Object.fromEntries(entries.map(({ key, value }) => [key, value]));
      const last = Number(found[`${prefix}a`]);
      assert([acknowledged, acknowledged + 1].includes(last), `${last} after ${acknowledged}`);
      const expected = [
        ...[..."abcd"].map((name) => [prefix + name, `${last}`]),
        ...Array.from({ length: last }, (_, i) => [`${prefix}round-${i + 1}`, `${i + 1}`]),
      ];
      assertEquals(found, Object.fromEntries(expected));
    }
  }
}

for (const { version, commit } of RELEASES) {
  const isIncomplete = commit === INCOMPLETE;
  const how = isIncomplete ? ", although a member is missing" : "";
  Deno.test(
    `a killed cluster of ${version} (${commit}) opens whole${how}`,
    { ignore },
    async () => {
      await using cluster = await startRelease(commit);
      const [n1, n2, n3] = cluster.nodes;
      for (const key of ["kept/1", "kept/2"]) await request(n1, "PUT", `/key/${key}`, "1");
      const { tag } = await request(n1, "GET", "/key/kept/1");
      const { cursor } = (await request(n1, "GET", "/keys?prefix=kept/&limit=1")).json;
      const ledger = new Ledger(commit);
      await ledger.killUnderLoad(cluster);

      await restart(cluster, isIncomplete ? [n1, n2] : cluster.nodes);
      await cluster.ready(WAIT_MS_MAX);
      await using kv = await connect(listUrls(cluster), { timeoutMs: WAIT_MS_MAX });
      await ledger.check(kv);
      await kv.transact((tx) => [..."abcd"].forEach((key) => tx.increment(key)));
      assertEquals((await clusterView(n1.http)).featureLevel.level, SERVING_FLOOR);

      // The cursors and ETags that programs have stored remain valid.
      const rest = await request(n2, "GET", `/keys?prefix=kept/&cursor=${cursor}`);
      assertEquals(rest.json.keys.map(({ key }) => key), ["kept/2"]);
      const init = { method: "PUT", headers: { "if-match": tag }, body: "2" };
      const swap = await fetch(`http://${n2.http}/key/kept/1`, init);
      assertEquals(swap.status, 200, await swap.text());
      if (!isIncomplete) return;
      await restart(cluster, [n3]);
      await cluster.ready(WAIT_MS_MAX);
    },
  );
}

for (const commit of [LEVEL_1, LEVEL_15]) {
  Deno.test(`data of ${commit} can be read and saved before the raise`, { ignore }, async () => {
    await using cluster = await startRelease(commit);
    const [n1] = cluster.nodes;
    for (const key of "abc") await request(n1, "PUT", `/key/${key}`, "1");
    await restart(cluster, cluster.nodes, { flags: ["--raise-level-after", "never"] });
    const kv = async (...args) => {
      const { code, out, err } = await run([...args, "-e", listUrls(cluster).join()]);
      assertEquals(code, 0, err);
      return out + err;
    };
    await until("a read works", WAIT_MS_MAX, async () => {
      const reads = cluster.nodes.map((node) => request(node, "GET", "/keys").catch(() => {}));
      return (await Promise.all(reads)).every((read) => read?.json.keys?.length === 3);
    });
    assertMatch(await kv("get", "a"), /^1/);
    for (const tool of ["backup", "recover"]) {
      await kv(tool, `${cluster.dir}/${tool}.kvb`);
      assertMatch(await kv("verify", `${cluster.dir}/${tool}.kvb`), /\b3 keys/);
    }
    const { status, json } = await request(n1, "PUT", "/key/d", "1");
    assertEquals([status, json.outcome, await isReady(n1.http)], [503, "none", false]);
    assertMatch(json.detail, /feature level \d+,.*kv level raise/);
    await kv("level", "raise");
    await cluster.ready(WAIT_MS_MAX);
    await kv("put", "d", "1");
  });
}

Deno.test(
  "a rolling upgrade from 0.8.0 says why it fails, and rolls back",
  { ignore },
  async () => {
    await using cluster = await startRelease(LEVEL_29);
    const [n1, n2] = cluster.nodes;
    await assertRejects(() => connect(n2.http), Error, "runs Pontoon 0.8.0");
    for (const command of [["get", "a"], ["status"], ["backup", `${cluster.dir}/backup.kvb`]]) {
      const { code, err } = await run([...command, "-e", n2.http]);
      assert(code !== 0 && err.includes("runs Pontoon 0.8.0"), err);
    }
    await restart(cluster, [n1]);
    const saysWhy = () => Deno.readTextFileSync(n1.logFile).includes("one node at a time");
    await until("the node says why", WAIT_MS_MAX, saysWhy);
    assertEquals(await isReady(n1.http), false);
    await until("the others serve", WAIT_MS_MAX, async () => {
      return (await request(n2, "PUT", "/key/a", "1")).status < 300;
    });
    await restart(cluster, [n1], { checkout: findCheckout(LEVEL_29) });
    await cluster.ready(WAIT_MS_MAX);
    assertEquals((await request(n1, "GET", "/key/a")).status, 200);
  },
);

Deno.test("kv follow of 0.10.0 migrates an older cluster into new nodes", { ignore }, async () => {
  await using source = await startRelease(LEVEL_15, 1);
  await using target = TestCluster.start({ nodes: 1, partitions: 2 });
  const ledger = new Ledger(LEVEL_15);
  await ledger.killUnderLoad(source);
  await restart(source, source.nodes, { checkout: findCheckout(LEVEL_15) });
  await Promise.all([source, target].map((cluster) => cluster.ready(WAIT_MS_MAX)));
  const cwd = findCheckout(LAST);
  const follow = ["task", "--quiet", "kv", "follow", "--state", `${target.dir}/follow.json`];
  follow.push(...listUrls(source), ...listUrls(target));
  const copying = new Deno.Command(Deno.execPath(), { args: follow, cwd, stderr: "null" }).spawn();
  try {
    const isCopied = () => Deno.stat(`${target.dir}/follow.json`).catch(() => false);
    await until("the first copy is complete", WAIT_MS_MAX, isCopied);
  } finally {
    copying.kill("SIGTERM");
    await copying.status;
  }
  await runProgram(Deno.execPath(), [...follow, "--finish"], { cwd });
  await using kv = await connect(listUrls(target));
  await ledger.check(kv);
});
