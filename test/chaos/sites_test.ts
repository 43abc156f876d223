// Tests of `--site`: its command line, its links, and its checks against stores with known bugs.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { seededRandom } from "../../chaos/base/random.ts";
import { planCampaign } from "../../chaos/campaign/campaign.ts";
import { describeUnsupportedFaults } from "../../chaos/campaign/series.ts";
import { parseCommand, UsageError } from "../../chaos/cli/cli_options.ts";
import { ReadReplicaLoad } from "../../chaos/loads/read_replicas.ts";
import { SiteClients } from "../../chaos/loads/site_clients.ts";
import { PARTITION_SITE } from "../../chaos/nemeses/sites.ts";
import { formatCommand } from "../../chaos/options.ts";
import { loopbackLayout, split, withClientLinks } from "../../chaos/systems/network_layout.ts";
import { createSiteFetch, withSites } from "../../chaos/systems/sites.ts";
import { ProxyLinks } from "../../scripts/support/link_proxy/proxy_links.ts";
import { PontoonError } from "../../src/client/mod.ts";
import { transientError } from "../../src/client/error.ts";

const parse = (line) => parseCommand(line.split(" "), () => 1);
const cutsSite = ({ nemeses }) => nemeses.includes("partition-site");

Deno.test("a run's command repeats its sites, and its canary has none", () => {
  const { runs } = parse("--site asia=150 --site shop=40.5,1.5mbit");
  assertEquals(runs[0].nemeses, ["kill", "partition", "partition-site"]);
  assertEquals(runs[0].sites, [
    { name: "asia", roundTripMs: 150 },
    { name: "shop", roundTripMs: 40.5, bytesPerSecond: 187_500 },
  ]);
  const flags = formatCommand(runs[0]).replace(/^.* chaos /, "").replaceAll("'", "");
  assertEquals(parse(flags).runs, runs);
  assertEquals(planCampaign(runs, 1, "wrong-lww").runs[0].options.sites, undefined);
});

Deno.test("--site is rejected where it cannot work, with the reason", () => {
  for (
    const [line, reason] of [
      ["--site a=1 --system etcd", "--site requires --system pontoon"],
      ["--site a=1 --system pontoon-redis", "--site requires --system pontoon"],
      ["--site a=1 --net netns", "--site requires --net proxy"],
      ["--site a=1 --hosts a,b,c", "--site cannot be used with --hosts"],
      ["--site asia", "NAME=MS"],
      ["--nemesis kill+partition-site", "requires a --site"],
    ]
  ) assertThrows(() => parse(line), UsageError, reason);
});

Deno.test('"each" cuts off a site only if there is one', () => {
  assertEquals(parse("--nemesis each").runs.filter(cutsSite).length, 0);
  assertEquals(parse("--nemesis each --site a=1").runs.filter(cutsSite).length, 1);
});

Deno.test("one run of Pontoon's series cuts off a site, or the series says that it cannot", () => {
  const { runs } = parse("--series");
  assertEquals(runs.filter(({ sites }) => sites).map(cutsSite), [true]);
  assertEquals(parse("--series --site eu=80").runs.find(cutsSite).sites[0].name, "eu");
  for (const [line, isListed] of [["--series --net netns", true], ["--system etcd", false]]) {
    const { runs, series } = parse(line);
    assert(!runs.some((run) => run.sites || cutsSite(run)), line);
    assertEquals(
      describeUnsupportedFaults(series).join().includes("partition-site"),
      isListed,
      line,
    );
  }
});

Deno.test("a site's clients cross its delay and its cut, except to their own replica", async () => {
  const plain = withClientLinks(loopbackLayout(["n1", "e1"], "", { proxied: true }));
  const layout = withSites(plain, [{ name: "asia", roundTripMs: 60 }]);
  const [[site], [voter, replica]] = [layout.sites, layout.locations];
  const servers = layout.locations.map(({ name, http }) =>
    Deno.serve(
      { hostname: "127.0.0.1", port: split(http).port, onListen() {} },
      () => new Response(name, { headers: { connection: "close" } }),
    )
  );
  const links = await ProxyLinks.start(layout.links, 1);
  const atSite = createSiteFetch(site);
  const ask = async (from, { clientHttp }, timeoutMs = 20_000) =>
    await (await from(`http://${clientHttp}/`, { signal: AbortSignal.timeout(timeoutMs) })).text();
  try {
    const system = { sites: [site], nodes: [voter], links };
    const arena = { system, random: seededRandom(1), stopped: () => true };
    const fault = await PARTITION_SITE.inject(arena);
    await assertRejects(() => ask(atSite, voter, 200));
    await assertRejects(() => ask(fetch, replica, 200));
    assertEquals([await ask(atSite, replica), await ask(fetch, voter)], ["e1", "n1"]);
    assert((await fault.verify()).bit);
    await fault.heal();
    await links.heal();
    for (const [from, to] of [[atSite, voter], [fetch, replica]]) {
      const startMs = performance.now();
      assertEquals(await ask(from, to), to.name);
      // A busy machine can only add to the delay.
      assert(performance.now() - startMs > site.roundTripMs / 2);
    }
    await assertRejects(() => atSite(`http://${voter.http}/`), TypeError, "from the site asia");
  } finally {
    await links.close();
    await Promise.all(servers.map((server) => server.shutdown()));
  }
});

Deno.test("a site that never catches up is a violation, unless its line is full", async () => {
  let writes = 0;
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ method }) => Response.json({ revision: method === "PUT" ? ++writes : 0 }),
  );
  const http = `127.0.0.1:${server.addr.port}`;
  const finish = async (bytesPerPoll) => {
    let forwardedBytes = 0;
    const load = new ReadReplicaLoad({
      nodes: [{ http }],
      readReplicas: [{ name: "e1", http }],
      sites: [{ name: "shop", replica: "e1", routes: { [http]: http }, bytesPerSecond: 20_000 }],
      links: { counters: () => ({ forwardedBytes: forwardedBytes += bytesPerPoll }) },
    }, seededRandom(1));
    const before = writes;
    await load.cycle(() => writes > before + 1);
    await load.finish(50);
    return load.violations.at(-1).message;
  };
  assert((await finish(10)).startsWith("e1 at shop never received"));
  await assertRejects(() => finish(1e9), Error, "the line was busy");
});

/** Returns the anomalies that a site's clients find in a store in memory with the given bug. */
async function findAnomalies(bug) {
  const values = new Map();
  let [revision, transactions] = [0, 0];
  const kv = {
    set: () => ({ revision: ++revision }),
    get: () => ({ revision: bug === "misses its own write" ? 0 : revision }),
    async transact(callback, { reads }) {
      const own = reads === "local" ? bug : undefined;
      transactions++;
      if (own === "never serves") throw transientError("deadline", "timed out");
      const writes = new Map();
      const seen = new Map(values);
      const result = await callback({
        get: (key) =>
          own === "reads old data" || own === "mixes states" && key.endsWith("right")
            ? undefined
            : seen.get(key),
        set: (key, value) => writes.set(key, value),
      });
      if ([...values].some(([key, value]) => seen.get(key) !== value)) {
        return await this.transact(callback, { reads });
      }
      for (const [key, value] of writes) values.set(key, value);
      return result;
    },
  };
  const clients = new SiteClients(
    { name: "asia", roundTripMs: 0 },
    { owner: kv, reader: kv, writer: kv, rival: kv },
    { PontoonError },
    seededRandom(1),
  );
  await clients.cycle(() => transactions >= 60);
  await clients.finish({ counters: () => ({ forwardedBytes: 0 }) }, 0);
  return [...new Set(clients.violations.map(({ anomaly }) => anomaly))].sort();
}

Deno.test("the clients at a site name the anomalies of a wrong store", async () => {
  const expected = {
    "none": [],
    "misses its own write": ["stale read"],
    "reads old data": ["lost update", "stale read"],
    "mixes states": ["read skew"],
    "never serves": ["no recovery"],
  };
  const bugs = Object.keys(expected);
  const found = await Promise.all(bugs.map(findAnomalies));
  assertEquals(Object.fromEntries(bugs.map((bug, i) => [bug, found[i]])), expected);
});
