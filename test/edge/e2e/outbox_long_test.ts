// Tests of the outbox in a real proxy process, which has the permissions of `deno task edge`.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { ROOT } from "../../../scripts/support/bundle.ts";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { EdgeProcess } from "../../../scripts/support/edge_process.ts";
import { ProxyLinks } from "../../../scripts/support/link_proxy/proxy_links.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { Folder } from "../../cli/backup/loopback_cluster.ts";

const LIMIT_MS = 90_000;
const TILL_COUNT = 8;
/** The sales between two faults. */
const PHASE_SALES = 60;

/** Returns the outbox's status, or undefined while the proxy does not respond. */
function readStatus(http: string) {
  return fetch(`http://${http}/health/ready`).then((response) => response.json())
    .then(({ outbox }) => outbox, () => undefined);
}

function awaitStatus(http: string, what: string, holds = (_status) => true) {
  return until(what, LIMIT_MS, async () => {
    const status = await readStatus(http);
    return status !== undefined && holds(status) && status;
  });
}

/** Creates the tokens as the manual does, and returns them with the flags of the proxy. */
async function createTokens(folder: Folder) {
  const create = async (words: string, ...files: string[]) => {
    const args = [...words.split(" "), ...files.flatMap((file) => ["--file", folder.file(file)])];
    return (await run(Deno.execPath(), ["task", "--quiet", "token", ...args], { cwd: ROOT }))
      .trim();
  };
  const scope = "--roles read,write --prefix sales/17/ --prefix stock/ --read-prefix prices/";
  const office = await create("office", "tokens.json");
  const till = await create(`till ${scope}`, "tills.json");
  const shop = await create(`shop-17 ${scope} --prefix {outbox/shop-17}/`, "tokens.json");
  Deno.writeTextFileSync(folder.file("shop.token"), `${shop}\n`);
  const flags = [
    ...["--upstream-token-file", folder.file("shop.token")],
    ...["--token-file", folder.file("tills.json")],
  ];
  return { office, till, flags };
}

Deno.test("tills sell through a cut, lost responses and kills, and each sale counts once", async () => {
  using folder = new Folder();
  const tokens = await createTokens(folder);
  await using cluster = TestCluster.start({
    nodes: 1,
    partitions: 4,
    flags: ["--token-file", folder.file("tokens.json")],
  });
  const [{ http: home }] = cluster.nodes;
  const [http, upstream] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  await using stack = new AsyncDisposableStack();
  const link = { from: "shop", to: "home", listen: upstream, target: home, framed: false };
  const line = stack.adopt(await ProxyLinks.start([link], 1), (line) => line.close());
  await cluster.ready();
  await using office = await connect(`http://${home}`, { token: tokens.office });
  await office.atomic().set("prices/tea", 320).set("stock/voucher", "used elsewhere").commit();
  await using edge = new EdgeProcess(folder.file("copy"), [
    ...["--name", "shop-17", "--upstream", upstream, "--http", http, "--prefix", "prices/"],
    ...["--outbox", folder.file("outbox"), ...tokens.flags],
  ]);
  await awaitStatus(http, "the outbox has reached home", ({ rejected }) => rejected === 0);
  await using kv = await connect(`http://${http}`, { token: tokens.till });

  /** The keys of each till's acknowledged sales, in their order. */
  const receipts = Array.from({ length: TILL_COUNT }, () => []);
  const closing = stack.adopt(new AbortController(), (controller) => controller.abort());
  const selling = Promise.all(receipts.map(async (keys) => {
    while (!closing.signal.aborted) {
      const key = `sales/17/${crypto.randomUUID()}`;
      const { state } = await until(`${key} is acknowledged`, LIMIT_MS, async () => {
        try {
          const { value: cents } = await kv.get("prices/tea", { consistency: "stale" });
          return await kv.atomic().set(key, { cents }, { ifRevision: 0 })
            .increment("stock/tea", -1).submit(key);
        } catch (error) {
          if (!error.retryable && error.outcome !== "unknown") throw error;
        }
      });
      assert(state === "pending" || state === "applied", state);
      keys.push(key);
    }
  }));
  const sellMore = () => {
    const count = receipts.flat().length + PHASE_SALES;
    const sold = until("the tills have sold", LIMIT_MS, () => receipts.flat().length >= count);
    return Promise.race([sold, selling]);
  };
  const crash = async () => {
    await edge.stop("SIGKILL");
    edge.start();
    await awaitStatus(http, "the proxy is back");
    await sellMore();
  };

  await sellMore();
  await crash();
  await until(
    "home has a sale",
    LIMIT_MS,
    async () => (await office.get("stock/tea")).revision > 0,
  );
  await line.set(line.all, { kind: "blackhole", direction: "backward" });
  await sellMore();
  await line.set(line.all, { kind: "reset" });
  const voucher = "sales/17/voucher";
  const used = await kv.atomic().set("stock/voucher", "used here", { ifRevision: 0 })
    .increment("stock/tea", -1).submit(voucher);
  assertEquals(used.state, "pending");
  await crash();
  const offline = await awaitStatus(http, "a pause", ({ problem }) => problem === "unreachable");
  assert(offline.pending > PHASE_SALES, `${offline.pending}`);
  await line.heal();
  await crash();
  closing.abort();
  await selling;
  await awaitStatus(http, "all is delivered", (now) => now.pending === 0 && now.rejected === 1);

  const sold = receipts.flat().sort();
  const stored = await Array.fromAsync(office.list({ prefix: "sales/17/" }));
  assertEquals(
    stored.map(({ key, value }) => [key, value]),
    sold.map((key) => [key, { cents: 320 }]),
  );
  assertEquals(Number((await office.get("stock/tea")).value), -sold.length);
  const records = await Array.fromAsync(office.list({ prefix: "{outbox/shop-17}/rejected/" }));
  assertEquals(
    records.map(({ value: { id, reason, token } }) => [id, reason, token]),
    [[voucher, "condition-failed", "till"]],
  );
  assertEquals((await kv.outbox.get(voucher)).state, "rejected");
  const applied = await Array.fromAsync(kv.outbox.list({ state: "applied" }), ({ id }) => id);
  assertEquals(applied.toSorted(), sold);
  for (const keys of receipts) assertEquals(applied.filter(Set.prototype.has, new Set(keys)), keys);
  const reprice = kv.atomic().set("prices/tea", 1).submit("sales/17/x", { overwrite: true });
  assertEquals((await assertRejects(() => reprice)).code, "forbidden");
  assertEquals(await edge.stop("SIGTERM"), 0);
});

Deno.test("a proxy guards the directory of its outbox", async (t) => {
  using folder = new Folder();
  const [http, other, absent] = freePorts(3).map((port) => `127.0.0.1:${port}`);
  const directory = folder.file("outbox");
  const named = ["--name", "shop-17", "--outbox", directory];
  const start = (flags: string[], { data = "copy", address = http } = {}) =>
    new EdgeProcess(folder.file(data), [
      ...["--upstream", absent, "--prefix", "prices/", "--http", address],
      ...flags,
    ]);
  const assertRefused = async (started: EdgeProcess, code: number, message: RegExp) => {
    await using edge = started;
    assertEquals((await until("the proxy exits", LIMIT_MS, () => edge.process.exit)).code, code);
    assertMatch(edge.process.readLastError(), message);
  };
  const assertKept = async (flags: string[]) => {
    await using _ = start(flags);
    assertEquals((await awaitStatus(http, "the proxy responds")).pending, 1);
  };

  await using first = start(named);
  await awaitStatus(http, "the proxy responds");
  const response = await fetch(`http://${http}/outbox/sales/17/1`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ then: [{ op: "increment", key: "stock/tea", by: -1 }] }),
  });
  assertEquals(await response.json(), { id: "sales/17/1", state: "pending" });

  await t.step(
    "a second proxy cannot share it",
    () =>
      assertRefused(
        start(named, { data: "second", address: other }),
        73,
        /outbox: another process/,
      ),
  );
  await first.stop("SIGKILL");

  await t.step({
    name: "only its owner has access",
    ignore: Deno.build.os === "windows",
    fn() {
      const files = [...Deno.readDirSync(directory)].map(({ name }) => `${directory}/${name}`);
      assert(files.some((file) => file.endsWith(".shop-17.v1")), `${files}`);
      for (const path of [directory, ...files]) {
        assertEquals(Deno.statSync(path).mode & 0o077, 0, path);
      }
    },
  });
  await t.step("a start without a name, or with the outbox in --data, is refused", async () => {
    await assertRefused(start(["--outbox", directory]), 64, /--outbox needs --name/);
    const inside = ["--name", "shop-17", "--outbox", folder.file("copy/outbox")];
    await assertRefused(start(inside), 64, /outside --data/);
  });
  const stranded = RegExp(
    `^Cannot start without the outbox that was in ${RegExp.escape(directory)},`,
  );
  await t.step("a start without --outbox is refused", () => assertRefused(start([]), 73, stranded));
  await t.step("an emptied directory is refused, and a moved one is accepted", async () => {
    const moved = folder.file("moved");
    Deno.renameSync(directory, moved);
    Deno.mkdirSync(directory);
    Deno.writeTextFileSync(`${directory}/.DS_Store`, "Bud1");
    await assertRefused(start(named), 73, stranded);
    await assertKept(["--name", "shop-17", "--outbox", moved]);
    Deno.removeSync(directory, { recursive: true });
    Deno.renameSync(moved, directory);
  });
  await t.step("foreign files and the loss of --data do no harm", async () => {
    Deno.writeTextFileSync(`${directory}/.DS_Store`, "Bud1");
    Deno.mkdirSync(`${directory}/lost+found`);
    Deno.removeSync(folder.file("copy"), { recursive: true });
    await assertKept(named);
    assertEquals(Deno.readTextFileSync(`${directory}/.DS_Store`), "Bud1");
  });
  await t.step("deleting the marker gives the outbox up", async () => {
    Deno.removeSync(folder.file("copy/OUTBOX"));
    await using _ = start([]);
    const { code } = await until(
      "the proxy responds",
      LIMIT_MS,
      () => fetch(`http://${http}/outbox`).then((response) => response.json(), () => undefined),
    );
    assertEquals(code, "no-such-route");
  });
});
