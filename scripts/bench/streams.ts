// Benchmarks scans and watches: records per second through `GET /keys`, and the memory and CPU use
// of 5,000 idle watchers compared with as many streams from a bare `Deno.serve`.
//
//   deno run -A scripts/bench/streams.ts [--watchers 5000] [--records 200000] [--nodes 3] [--json]

import { NODE_V8_FLAGS } from "../support/node_flags.ts";
import { sleep, until } from "../support/wait.ts";
import { cpuMs, residentBytes, TestCluster } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { fill } from "./support/fill.ts";
import { readFlags } from "./support/flags.ts";
import { Background } from "./support/programs.ts";

const VALUE = "v".repeat(128);
/** Duration of each idle measurement. */
const IDLE_MS = 20_000;
const OPENING_AT_ONCE = 100;

interface Row {
  readonly what: string;
  readonly value: number;
  readonly unit: string;
}

/** Returns the records per second of one NDJSON scan. Counts newlines without parsing. */
async function scanRate(http: string, query: string, records: number): Promise<number> {
  const startMs = performance.now();
  const response = await fetch(`http://${http}/keys?${query}`, {
    headers: { accept: "application/x-ndjson" },
  });
  let lines = 0;
  for await (const chunk of response.body!) {
    for (let i = chunk.indexOf(10); i >= 0; i = chunk.indexOf(10, i + 1)) lines++;
  }
  if (lines !== records + 1) throw new Error(`${lines} lines instead of ${records + 1}`);
  return records * 1000 / (performance.now() - startMs);
}

/**
 * Opens idle watches on raw TCP connections, because `fetch` would cost more than the server under
 * test.
 */
async function openStreams(address: string, count: number): Promise<Deno.Conn[]> {
  const [hostname, port] = address.split(":");
  const request = new TextEncoder().encode(
    `GET /watch?prefix=idle HTTP/1.1\r\nhost: ${address}\r\naccept: text/event-stream\r\n\r\n`,
  );
  const open = async () => {
    const connection = await Deno.connect({ hostname, port: Number(port) });
    await connection.write(request);
    await connection.read(new Uint8Array(4096));
    return connection;
  };
  const connections: Deno.Conn[] = [];
  while (connections.length < count) {
    const more = Math.min(OPENING_AT_ONCE, count - connections.length);
    connections.push(...await Promise.all(Array.from({ length: more }, open)));
  }
  return connections;
}

/** Reads and discards all data, so that the server never sees backpressure. */
function drain(connections: readonly Deno.Conn[]): void {
  for (const connection of connections) {
    const buffer = new Uint8Array(4096);
    const read = async () => {
      while (await connection.read(buffer) !== null);
    };
    read().catch(() => {});
  }
}

async function idleCost(what: string, pid: number, address: string, count: number): Promise<Row[]> {
  const baseBytes = residentBytes(pid);
  const baseMs = cpuMs(pid);
  await sleep(IDLE_MS);
  const idleMs = cpuMs(pid) - baseMs;
  const connections = await openStreams(address, count);
  drain(connections);
  await sleep(2000);
  const beforeMs = cpuMs(pid);
  await sleep(IDLE_MS);
  const cpu = (cpuMs(pid) - beforeMs - idleMs) / 1000;
  const rows = [
    { what: `${count} ${what}: memory`, value: (residentBytes(pid) - baseBytes) / 1e6, unit: "MB" },
    { what: `${count} ${what}: CPU`, value: 100 * cpu * 1000 / IDLE_MS, unit: "% of a core" },
  ];
  for (const connection of connections) connection.close();
  return rows;
}

/** Baseline server: plain `Deno.serve` streams that get events as often as an idle watcher does. */
const BARE_SERVER = `
const text = new TextEncoder().encode("event: progress\\nid: AAAA\\ndata: {}\\n\\n");
const open = new Set();
setInterval(() => { for (const controller of open) controller.enqueue(text); }, 10_000);
Deno.serve({ port: Number(Deno.args[0]), hostname: "127.0.0.1", onListen() {} }, () => {
  let own;
  const stream = new ReadableStream({
    start(controller) { own = controller; open.add(controller); controller.enqueue(text); },
    cancel() { open.delete(own); },
  });
  return new Response(stream, { headers: { "content-type": "text/event-stream" } });
});
`;

async function bareCost(count: number): Promise<Row[]> {
  const script = Deno.makeTempFileSync({ suffix: ".js" });
  Deno.writeTextFileSync(script, BARE_SERVER);
  const [port] = freePorts(1);
  const args = ["run", NODE_V8_FLAGS, "--allow-net", script, String(port)];
  await using server = new Background(Deno.execPath(), args);
  try {
    const address = `127.0.0.1:${port}`;
    await until("the bare server listens", 10_000, async () => {
      const response = await fetch(`http://${address}/`).catch(() => undefined);
      await response?.body?.cancel();
      return response?.ok;
    });
    return await idleCost("bare streams", server.pid, address, count);
  } finally {
    Deno.removeSync(script);
  }
}

async function main(): Promise<void> {
  const flags = readFlags({ watchers: 5000, records: 200_000, nodes: 3, json: false });
  const { watchers, records, nodes, json } = flags;
  const rows: Row[] = [];
  {
    await using cluster = TestCluster.start({ nodes });
    await cluster.ready();
    const leader = await cluster.leader();
    if (records > 0) {
      const putOf = (i: number) => ({ key: `key${String(i).padStart(9, "0")}`, value: VALUE });
      await fill(leader.http, records, putOf);
      for (const query of ["", "keysOnly", "reverse"]) {
        const rate = await scanRate(leader.http, query, records);
        rows.push({ what: `NDJSON scan ${query}`.trimEnd(), value: rate, unit: "records/s" });
      }
      const other = cluster.nodes.find((node) => node !== leader);
      if (other !== undefined) {
        const rate = await scanRate(other.http, "", records);
        rows.push({ what: "NDJSON scan via a follower", value: rate, unit: "records/s" });
        const stale = await scanRate(other.http, "consistency=stale", records);
        rows.push({ what: "stale NDJSON scan", value: stale, unit: "records/s" });
      }
    }
  }
  if (watchers > 0) {
    await using cluster = TestCluster.start({ nodes });
    await cluster.ready();
    const node = await cluster.leader();
    rows.push(...await idleCost("watchers", node.process!.pid, node.http, watchers));
    rows.push(...await bareCost(watchers));
  }
  if (json) console.log(JSON.stringify(rows));
  else {
    for (const { what, value, unit } of rows) {
      console.log(`${what.padEnd(40)} ${value.toFixed(value < 100 ? 1 : 0).padStart(9)} ${unit}`);
    }
  }
}

await main();
