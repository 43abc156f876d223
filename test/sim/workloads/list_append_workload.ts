// Elle-style list-append workload for cross-partition transactions. Clients read and append to
// lists whose keys share no hash tag. The history is checked for strict serializability by
// searching for dependency cycles.

import { checkTransactions, type TransactionEvent } from "../../../checker/mod.ts";
import type { ClientHost } from "./clients.ts";
import { HttpClient } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";

const KEYS = Array.from({ length: 8 }, (_, i) => `spread${i}`);
const STEPS_MAX = 4;
const PAUSE_MS = 40;
/**
 * Maximum number of clients during snapshot scans on slow links. With more clients, lock waits use
 * up the part of their timeout that the documented pause of a cut needs.
 */
const SLOW_CLIENTS_MAX = 4;
/** The timeout of a scan on slow links, which is the default of a real node. */
const SLOW_SCAN_TIMEOUT_MS = 5000;
const ATTEMPTS_MAX = 6;
const LAST_ATTEMPTS_MAX = 100;

type Step = readonly ["r", string, readonly number[] | null] | readonly ["append", string, number];

export class ListAppendWorkload {
  readonly #host: ClientHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  readonly #events: TransactionEvent[] = [];
  #isStopped = false;
  #processes = 0;
  #elements = 0;
  busy = 0;

  constructor(host: ClientHost) {
    this.#host = host;
    this.#random = host.random.stream("spreaders");
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
  }

  start(): void {
    const { listAppenders = 0, listers = 0 } = this.#host.options;
    const clientsMax = listers > 0 && this.#hasSlowLinks ? SLOW_CLIENTS_MAX : Infinity;
    for (let i = 0; i < Math.min(listAppenders, clientsMax); i++) {
      this.#begin(() => this.#runClient());
    }
    for (let i = 0; i < listers; i++) this.#begin(() => this.#list());
  }

  /** Stops starting new transactions. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Reads all lists once more after the faults have healed. */
  conclude(): void {
    if ((this.#host.options.listAppenders ?? 0) === 0) return;
    const steps = KEYS.map((key) => ["r", key, null] as const);
    this.#begin(() => this.#transact(steps, LAST_ATTEMPTS_MAX));
  }

  get #hasSlowLinks(): boolean {
    return this.#host.options.networkDelayMsMean > 5;
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => this.#host.onViolation(`${error}`)).finally(() => this.busy--);
  }

  async #runClient(): Promise<void> {
    const random = this.#random;
    while (!this.#isStopped) {
      await this.#http.think(random.between(0, 2 * PAUSE_MS));
      const isReadOnly = random.chance(0.25);
      const count = isReadOnly ? 2 + random.int(KEYS.length - 1) : 1 + random.int(STEPS_MAX);
      const steps = Array.from({ length: count }, (): Step => {
        const key = random.pick(KEYS);
        return isReadOnly || random.chance(0.4)
          ? ["r", key, null]
          : ["append", key, ++this.#elements];
      });
      await this.#transact(steps, ATTEMPTS_MAX);
    }
  }

  /**
   * Runs snapshot scans of all keys in a loop, and records each as a read-only transaction
   * (invariants: consistent-cut, pinned-views).
   */
  async #list(): Promise<void> {
    const random = this.#host.random.stream("listers");
    const steps = KEYS.map((key) => ["r", key, null] as const);
    // On slow links, two attempts at a cut outlast the short timeout of the other requests.
    const headers: Record<string, string> = this.#hasSlowLinks
      ? { "pontoon-timeout-ms": `${SLOW_SCAN_TIMEOUT_MS}` }
      : {};
    const call = { method: "GET", path: "/keys?prefix=spread&moment=new", headers };
    const { scheduler } = this.#host;
    let tookMs = 0;
    while (!this.#isStopped) {
      // A scan waits for the cooldown of the previous one, which is three times its pause. On slow
      // links that alone would use up the timeout, so this client waits before it sends.
      const cooldownMs = this.#hasSlowLinks ? 3 * tookMs : 0;
      await this.#http.think(cooldownMs + random.between(0, 10 * PAUSE_MS));
      const process = this.#processes++;
      this.#events.push({ type: "invoke", process, value: steps as never });
      const node = random.pick(this.#host.nodes.filter(({ retired }) => !retired));
      const sentMs = scheduler.nowMs;
      const result = await this.#http.send(node, call);
      tookMs = scheduler.nowMs - sentMs;
      // Each list is a single page, so only leaked snapshots can fill a node's limit.
      if (result.kind === "none" && result.body?.includes("too many snapshot scans")) {
        throw new Error(`finished snapshot scans were not released: ${result.body}`);
      }
      if (result.kind !== "decided" || result.response.status !== 200) {
        this.#events.push({ type: "fail", process });
        continue;
      }
      const { keys, moment } = JSON.parse(result.response.body);
      // Other nodes may miss the release under faults, but the node that served the scan cannot.
      if (node.process?.running?.node.hosting?.pinnedViews.pinned.includes(moment)) {
        throw new Error(`the finished snapshot scan ${moment} was not released on ${node.name}`);
      }
      const found = new Map<string, string>(
        keys.map(({ key, value }: { key: string; value: string }) => [key, value]),
      );
      const value = KEYS.map((key) => ["r", key, parseList(found.get(key))]);
      this.#events.push({ type: "ok", process, value: value as never });
    }
  }

  /** Runs and records one transaction, from its first attempt to its last response. */
  async #transact(steps: readonly Step[], attemptsMax: number): Promise<void> {
    const process = this.#processes++;
    const { scheduler, trace } = this.#host;
    const body = JSON.stringify({
      then: steps.map(([f, key, element]) =>
        f === "r" ? { op: "get", key } : { op: "append", key, value: `,${element}` }
      ),
    });
    const reads = steps.every(([f]) => f === "r");
    const isKeyed = !reads && this.#random.chance(this.#host.options.keyedChance);
    const headers = {
      "content-type": "application/json",
      "content-length": String(body.length),
      ...(isKeyed ? { "idempotency-key": `spread-${process}` } : {}),
    };
    const timeoutMs = this.#host.options.listAppendTimeoutMs;
    const call = { method: "POST", path: "/txn", headers, body, timeoutMs };
    this.#events.push({ type: "invoke", process, value: steps as never });
    trace.note(scheduler.nowMs, `s${process}`, body);
    let isUnknown = false;
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const node = this.#random.pick(this.#host.nodes.filter(({ retired }) => !retired));
      const result = await this.#http.send(node, call);
      const reported = result.kind === "decided" ? result.response.body : result.reason;
      trace.note(
        scheduler.nowMs,
        `s${process}`,
        `${node.name} -> ${result.kind} ${reported.slice(0, 200)}`,
      );
      if (result.kind === "decided") {
        const { status, body: text } = result.response;
        // A 409 means that the feature level is too low, or that an earlier attempt's result was
        // lost.
        if (status === 409) break;
        if (status !== 200) throw new Error(`/txn: ${status}: ${text}`);
        this.#events.push({ type: "ok", process, value: withReadResults(steps, text) as never });
        return;
      }
      if (result.kind === "unknown" && !reads) isUnknown = true;
      if (isUnknown && !isKeyed) break;
      await this.#http.pause(20 + this.#random.float() * 100);
    }
    this.#events.push({ type: isUnknown ? "info" : "fail", process });
  }

  /** Describes the strict serializability anomalies in the history, or returns undefined. */
  findViolation(): string | undefined {
    if (this.#events.length === 0) return undefined;
    const verdict = checkTransactions(this.#events, { model: "list-append", examplesMax: 1 });
    if (verdict.verdict !== "illegal") return undefined;
    return `${verdict.anomalyTypes.join(", ")}: ${
      JSON.stringify(verdict.anomalies).slice(0, 3000)
    }`;
  }
}

/** Returns the steps with their read results. Omits reads whose value a replayed response lacks. */
function withReadResults(steps: readonly Step[], text: string): Step[] {
  const { results } = JSON.parse(text);
  return steps.flatMap((step, i): Step[] => {
    if (step[0] === "append") return [step];
    const { revision, record } = results[i];
    if (revision > 0 && record === undefined) return [];
    return [["r", step[1], parseList(record?.value)]];
  });
}

function parseList(value: string | undefined): number[] {
  return value === undefined ? [] : String(value).split(",").slice(1).map(Number);
}
