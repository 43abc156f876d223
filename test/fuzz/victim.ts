// Manages the real node under fuzzing, and checks its health with a canary write and read, its
// memory use and its log.

import { freePorts } from "../../scripts/support/ports.ts";
import { residentBytes, TestCluster } from "../../scripts/support/cluster.ts";

/** RSS limit for a node that holds almost no data. */
const RSS_BYTES_MAX = 700 * 2 ** 20;
/** Number of cases between health checks. */
const CASES_PER_CHECK = 50;
const RESPONSE_MS_MAX = 20_000;
export const READY_MS = 60_000;

/** The node under test, started on first use. */
export class NodeUnderTest {
  #cluster: TestCluster | undefined;
  #starting: Promise<TestCluster> | undefined;
  #cases = 0;

  async cluster(): Promise<TestCluster> {
    this.#starting ??= (async () => {
      const cluster = TestCluster.start({
        nodes: 1,
        partitions: 2,
        flags: ["--redis", `127.0.0.1:${freePorts(1)[0]}`],
      });
      this.#cluster = cluster;
      await cluster.ready(READY_MS);
      return cluster;
    })();
    return await this.#starting;
  }

  /** Stops the node, so that the next case starts a new one. */
  async #giveUp(): Promise<void> {
    await this.close();
    this.#starting = undefined;
  }

  /** Counts a case and periodically checks the node. If it is unhealthy, stops it and throws. */
  async check(): Promise<void> {
    if (++this.#cases % CASES_PER_CHECK !== 0) return;
    try {
      await this.#checkHealth();
    } catch (cause) {
      await this.#giveUp();
      throw cause;
    }
  }

  async #checkHealth(): Promise<void> {
    const cluster = await this.cluster();
    const [{ http, process, logFile }] = cluster.nodes;
    const url = `http://${http}/key/canary`;
    const value = `${this.#cases}`;
    const signal = AbortSignal.timeout(RESPONSE_MS_MAX);
    const written = await fetch(url, { method: "PUT", body: value, signal });
    if (!written.ok) {
      throw new Error(`the canary write failed with ${written.status}: ${await written.text()}`);
    }
    await written.body?.cancel();
    const read = await fetch(url, { signal });
    if ((await read.json()).value !== value) throw new Error("the canary lost a write");
    const rssBytes = residentBytes(process!.pid) || 0;
    if (rssBytes > RSS_BYTES_MAX) throw new Error(`the node uses ${rssBytes >> 20} MiB`);
    const bad = Deno.readTextFileSync(logFile).split("\n").find((line) =>
      /TypeError|RangeError|ReferenceError|InvariantError|"level":"error"/.test(line)
    );
    if (bad !== undefined) throw new Error(`the node logged ${bad.slice(0, 400)}`);
  }

  async close(): Promise<void> {
    await this.#starting?.catch(() => {});
    const cluster = this.#cluster;
    this.#cluster = undefined;
    await cluster?.[Symbol.asyncDispose]();
  }
}
