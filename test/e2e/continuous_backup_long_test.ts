// End-to-end continuous backup of a bank to SeaweedFS. The tool is killed and paused past the watch
// history, its uploads fail for 30 s, a node restarts, and a second writer shares the prefix.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { randomBytes, randomInt } from "node:crypto";
import { createConnection, createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { checkoutFlags } from "../../scripts/support/lock_file.ts";
import { startSeaweed } from "../../scripts/support/seaweed.ts";
import { sleep, until } from "../../scripts/support/wait.ts";
import { HISTORY_BYTES_MAX } from "../../src/base/limits.ts";
import { connect } from "../../src/client/mod.ts";
import { Folder } from "../cli/backup/loopback_cluster.ts";
import { run } from "../cli/terminal.ts";
import { lacks } from "../support/needs.ts";

const CLI = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const PREFIX = "prod é+1";
const REPOSITORY = `s3://backups/${PREFIX}`;
const ACCOUNTS = 10;
const BALANCE = 100;
const OUTAGE_MS = 30_000;
const VALUE_BYTES = 512 * 1024;

const waitFor = (what, holds) => until(what, 60_000, holds);
const at = (wallMs) => ["--at", new Date(wallMs).toISOString()];

/** Starts a TCP proxy, so that signatures stay valid. While it is down, it responds with 503. */
async function startProxy(port) {
  const sockets = new Set();
  let isDown = false;
  const track = (socket) => {
    sockets.add(socket);
    return socket.on("error", () => {}).on("close", () => sockets.delete(socket));
  };
  const server = createServer((client) => {
    track(client);
    if (isDown) {
      const response = "HTTP/1.1 503 Slow Down\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
      return client.once("data", () => client.end(response));
    }
    client.pipe(track(createConnection(port, "127.0.0.1"))).pipe(client);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const setDown = (value) => {
    isDown = value;
    for (const socket of sockets) socket.destroy();
  };
  const close = () => (setDown(true), server.close());
  return { url: `http://127.0.0.1:${server.address().port}`, setDown, [Symbol.dispose]: close };
}

function startTool(args, env) {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--no-prompt", ...checkoutFlags(), "-A", CLI, ...args],
    env,
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  let hasExited = false;
  const tool = {
    log: "",
    signal: (signal) => hasExited || child.kill(signal),
    says: (pattern) =>
      waitFor(`the tool says ${pattern}`, () => {
        assert(!hasExited, tool.log);
        return pattern.test(tool.log);
      }),
    async end(signal) {
      tool.signal(signal);
      await reading;
      return (await child.status).code;
    },
    [Symbol.asyncDispose]: () => tool.end("SIGKILL"),
  };
  child.status.then(() => hasExited = true);
  const reading = (async () => {
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) tool.log += text;
  })();
  return tool;
}

/** Transfers money between accounts. Each transfer also writes a receipt. */
function startBank(kv) {
  const transfers = [];
  let isStopped = false;
  const running = (async () => {
    while (!isStopped) {
      const [from, amount] = [randomInt(ACCOUNTS), randomInt(1, 20)];
      const transfer = {
        receipt: `receipt/${transfers.length}`,
        sentMs: Date.now(),
        ackMs: Infinity,
      };
      transfers.push(transfer);
      await kv.atomic().increment(`account/${from}`, -amount)
        .increment(`account/${(from + randomInt(1, ACCOUNTS)) % ACCOUNTS}`, amount)
        .set(transfer.receipt, amount).commit().then(() => transfer.ackMs = Date.now(), () => {});
      await sleep(300);
    }
  })();
  const stop = () => (isStopped = true, running);
  return { transfers, stop, [Symbol.asyncDispose]: stop };
}

Deno.test({
  name: "a bank restores to any listed time after failures of the tool, S3 and a node",
  ignore: lacks("weed"),
  sanitizeResources: false,
  sanitizeOps: false,
  fn: async () => {
    using folder = new Folder();
    await using source = TestCluster.start({ nodes: 3, partitions: 4 });
    await using target = TestCluster.start({ nodes: 1, partitions: 2 });
    await using s3 = await startSeaweed();
    using proxy = await startProxy(s3.port);
    await Promise.all([source.ready(), target.ready()]);
    const endpoints = source.nodes.map(({ http }) => http);
    await using kv = await connect(endpoints, { timeoutMs: 30_000 });
    await using copy = await connect([target.nodes[0].http], { timeoutMs: 30_000 });
    for (let i = 0; i < ACCOUNTS; i++) await kv.increment(`account/${i}`, BALANCE);
    await using bank = startBank(kv);
    for (const name of ["key", "wrong"]) {
      Deno.writeTextFileSync(folder.file(name), randomBytes(32).toString("hex"));
    }
    const key = ["--key-file", folder.file("key")];
    const backup = ["backup", REPOSITORY, "-e", endpoints.join(), ...key];
    const start = (...flags) =>
      startTool([...backup, "--continuous", "--keep", "1h", ...flags], {
        ...s3.env,
        AWS_ENDPOINT_URL_S3: proxy.url,
        TMPDIR: folder.path,
      });
    const command = (...args) => run(args, { env: s3.env });
    const restore = (...flags) =>
      command("restore", REPOSITORY, "-e", target.nodes[0].http, ...flags);
    const list = async () => JSON.parse((await command("backups", REPOSITORY, "-o", "json")).out);
    const covers = (wallMs) =>
      waitFor("a later point is restorable", async () => {
        await sleep(300);
        return (await list()).restorable.at(-1)?.toMs >= wallMs;
      });

    await using first = start("--base-every", "3s");
    await first.says(/is restorable from[^]*is restorable from/);
    await first.end("SIGKILL");
    await using tool = start("--base-every", "16s");
    await tool.says(/is restorable from/);
    await covers(Date.now());
    tool.signal("SIGSTOP");
    for (let sent = 0; sent < 1.25 * HISTORY_BYTES_MAX; sent += VALUE_BYTES) {
      await kv.set("flood", new Uint8Array(randomBytes(VALUE_BYTES)));
    }
    await kv.delete("flood");
    tool.signal("SIGCONT");
    await tool.says(/copying it again/);

    proxy.setDown(true);
    const downMs = Date.now();
    await sleep(OUTAGE_MS / 3);
    await source.kill(source.nodes[0]);
    source.spawn(source.nodes[0]);
    await sleep(downMs + OUTAGE_MS - Date.now());
    assertEquals((await command("backups", REPOSITORY, "--max-age", "20s")).code, 1);
    proxy.setDown(false);
    await using second = start();
    await second.says(/is restorable from/);
    await covers(downMs + OUTAGE_MS);
    assertEquals(
      await Promise.all([tool.end("SIGTERM"), second.end("SIGTERM")]),
      [0, 0],
      tool.log + second.log,
    );
    await bank.stop();
    assertEquals((await command("backups", REPOSITORY, "--max-age", "1m")).code, 0);
    const verified = await command("verify", REPOSITORY, ...key);
    assertEquals(verified.code, 0, verified.err);
    assertEquals([...Deno.readDirSync(folder.path)].filter(({ name }) => /^kv-/.test(name)), []);

    const { restorable, generations } = await list();
    console.log(
      restorable.map(({ fromMs, toMs }) => `${fromMs - downMs}..${toMs - downMs}`).join(" "),
    );
    assert(
      restorable.some(({ toMs, fromMs }) =>
        toMs > downMs + 5000 && fromMs < downMs + OUTAGE_MS - 5000
      ),
      "the changes during the outage were spooled",
    );
    const inGap = await restore(...key, ...at(restorable[0].toMs + 1));
    assertEquals(inGap.code, 1);
    assert(
      inGap.err.includes(`${at(restorable[0].toMs)[1]} and ${at(restorable[1].fromMs)[1]}`),
      inGap.err,
    );
    const intervals = restorable.filter(({ fromMs, toMs }) => toMs > fromMs);
    for (let i = 0; i < 20; i++) {
      const { fromMs, toMs } = intervals[i % intervals.length];
      const atMs = randomInt(fromMs, toMs + 1);
      const { code, err } = await restore(...key, ...at(atMs));
      assertEquals(code, 0, err);
      const entries = await Array.fromAsync(copy.list({}));
      const balances = entries.filter(({ key }) => key.startsWith("account/"));
      assertEquals(balances.reduce((sum, { value }) => sum + Number(value), 0), ACCOUNTS * BALANCE);
      const keys = new Set(entries.map(({ key }) => key));
      const wrong = bank.transfers.filter(({ receipt, sentMs, ackMs }) =>
        keys.has(receipt) ? sentMs > atMs : ackMs < atMs - 2000
      );
      assertEquals(wrong, [], `at ${atMs}`);
      await Promise.all([...keys].map((key) => copy.delete(key)));
    }

    const { clusterId, generation } = generations.toSorted((a, b) => a.objects - b.objects).at(-1);
    const listKeys = async (prefix) => {
      const xml = await (await s3.request(`?list-type=2&prefix=${encodeURIComponent(prefix)}`))
        .text();
      return [...xml.matchAll(/<Key>(.*?)<\/Key>/g)].map(([, key]) =>
        key.split("/").map(encodeURIComponent).join("/")
      );
    };
    const [one, two] = await listKeys(`${PREFIX}/cluster-${clusterId}/${generation}/`);
    const [bytes, other] = await Promise.all(
      [one, two].map(async (key) => (await s3.request(key)).bytes()),
    );
    for (const body of [bytes.with(40, bytes[40] ^ 1), other, undefined]) {
      await (await s3.request(one, { method: body ? "PUT" : "DELETE", body })).text();
      const { code, err } = await restore(...key, "--from", generation);
      assertEquals(code, 1);
      assertMatch(
        err,
        body ? /00000001-\w+\.kvb is damaged or was swapped/ : /00000001-\*\.kvb is missing/,
      );
    }
    assertMatch((await restore("--key-file", folder.file("wrong"))).err, /Wrong key/);
    assertEquals(await copy.count({}), 0);

    const foreign = one.replace(/[^/]+$/, "notes.txt");
    await (await s3.request(foreign, { method: "PUT", body: "mine" })).text();
    const last = await command(...backup, "--keep", "0s", "--confirm-keep", "-o", "json");
    assertEquals(last.code, 0, last.err);
    const kept = JSON.parse(last.out).generation;
    const open = (await list()).generations.filter(({ state }) => state === "open");
    const left = (await listKeys(`${PREFIX}/`))
      .filter((key) =>
        ![kept, ...open.map((one) => one.generation)].some((name) => key.includes(name))
      );
    assertEquals(left, [foreign]);
  },
});
