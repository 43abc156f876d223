// Measures when value compression pays off. For each value size, it compares no compression with
// zstd by put and get throughput of a JSON value and by the memory used for many such values.
//
//   deno run -A scripts/bench/compression.ts [--sizes 1024,4096,16384,65536] [--seconds 2] [--nodes 3]

import { peakResidentBytes, TestCluster } from "../support/cluster.ts";
import { fill } from "./support/fill.ts";
import { h2load } from "./support/h2load.ts";
import { readFlags } from "./support/flags.ts";
import { printTable } from "./support/report.ts";

const CONNECTIONS = 16;
/** Number of keys written for the memory comparison. */
const STATE_KEYS = 2000;

/** Generates typical JSON, with repeated field names and varying numbers. */
function document(sizeBytes: number, salt = 0): string {
  let text = "[";
  for (let i = salt; text.length < sizeBytes; i++) {
    const item = {
      id: i,
      user: `user-${i * 7919 % 10_007}`,
      active: i % 3 === 0,
      score: Math.sin(i),
    };
    text += JSON.stringify(item) + ",";
  }
  return text.slice(0, sizeBytes - 1) + "]";
}

async function measure(
  sizeBytes: number,
  compression: string,
  nodes: number,
  seconds: number,
) {
  const flags = ["--compression", compression, "--compression-threshold", "1"];
  await using cluster = TestCluster.start({ nodes, flags });
  await cluster.ready();
  const leader = await cluster.leaderOf("bench");
  const bodyFile = `${cluster.dir}/body`;
  Deno.writeTextFileSync(bodyFile, document(sizeBytes));
  const url = `http://${leader.http}/key/bench?raw`;
  const load = { url, connections: CONNECTIONS, seconds, http1: true };
  const putLoad = { ...load, url: url.replace("?raw", ""), bodyFile, method: "PUT" as const };
  const puts = await h2load({ ...putLoad, headers: ["content-type: text/plain"] });
  const gets = await h2load(load);
  const zstdGets = await h2load({ ...load, headers: ["accept-encoding: zstd"] });
  const before = peakResidentBytes(leader.process!.pid);
  const putOf = (i: number) => ({ key: `k${i}`, value: document(sizeBytes, i * 13) });
  await fill(leader.http, STATE_KEYS, putOf, CONNECTIONS);
  const stateBytes = peakResidentBytes(leader.process!.pid) - before;
  return {
    bytes: sizeBytes,
    kind: compression,
    "puts/s": Math.round(puts.perSecond),
    "gets/s": Math.round(gets.perSecond),
    "gets/s accepting zstd": Math.round(zstdGets.perSecond),
    [`memory for ${STATE_KEYS} keys, MB`]: Math.round(stateBytes / 1e6),
  };
}

const flags = readFlags({ sizes: [1024, 4096, 16_384, 65_536], seconds: 2, nodes: 3 });
const rows: Record<string, unknown>[] = [];
for (const sizeBytes of flags.sizes) {
  for (const kind of ["off", "zstd"]) {
    rows.push(await measure(sizeBytes, kind, flags.nodes, flags.seconds));
  }
}
printTable(rows);
