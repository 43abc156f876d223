// Measures the latency of sequential SDK calls through nginx and HAProxy, against a plain `fetch`
// of the same key through the same proxy.

import { connect } from "../../../src/client/mod.ts";
import { startHiddenCluster, startProxy } from "../../support/reverse_proxy.ts";
import { median } from "./measure.ts";

const CALLS = 400;

/** Median latencies of one operation through one proxy. */
export interface ProxyLatency {
  readonly proxy: string;
  readonly operation: string;
  readonly sdkMs: number;
  readonly fetchMs: number;
}

async function timeMs(call: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await call();
  return performance.now() - startedMs;
}

export async function* compareBehindProxies(): AsyncGenerator<ProxyLatency> {
  await using cluster = startHiddenCluster();
  await cluster.ready();
  for (const name of ["nginx", "haproxy"] as const) {
    await using proxy = await startProxy(name, cluster.nodes.map(({ http }) => http));
    await using kv = await connect(proxy.url);
    const plain = async (init?: RequestInit) => {
      const response = await fetch(`${proxy.url}/key/k`, init);
      const text = await response.text();
      if (!response.ok) throw new Error(`${name} returned ${response.status}: ${text}`);
    };
    const operations = {
      put: [() => kv.set("k", "v"), () => plain({ method: "PUT", body: "v" })],
      get: [() => kv.get("k"), () => plain()],
    };
    for (const [operation, [bySdk, byFetch]] of Object.entries(operations)) {
      // Alternate the calls, so that both see the same load on the machine.
      const [sdk, bare]: number[][] = [[], []];
      for (let i = 0; i < CALLS; i++) {
        sdk.push(await timeMs(bySdk));
        bare.push(await timeMs(byFetch));
      }
      yield { proxy: name, operation, sdkMs: median(sdk), fetchMs: median(bare) };
    }
  }
}
