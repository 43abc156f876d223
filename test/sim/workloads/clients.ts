// Simulated HTTP clients that run the main workload and record its history.
//
// Clients call a node's HTTP handler directly and retry when that is safe. Each call is recorded as
// one operation, from its first attempt to its last response. Its outcome is unknown if any
// attempt's was, unless a later attempt with the same idempotency key got a definite result
// (invariant: outcome-per-call).

import type { KvInput, KvOutput, Operation, TxnInput, TxnOutput } from "../../../checker/mod.ts";
import { findBankViolation, Teller } from "./bank.ts";
import { wrapInBatch } from "./batched.ts";
import type { Scheduler } from "../world/clock.ts";
import { buildFailingTransaction, checkFailingTransaction } from "./failing_transactions.ts";
import { HttpClient, type Load } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { SimOptions } from "../schedule.ts";
import type { SimNode } from "../world/sim_node.ts";
import { TOO_LONG, wrapInCallBatch } from "./call_batch.ts";
import type { Trace } from "../world/trace.ts";
import {
  type HistoryName,
  type HttpResponse,
  parseOutput,
  type PlannedCall,
  readCall,
  TXN_KEYS,
  Workload,
} from "./workload.ts";

const ATTEMPTS_MAX = 4;
/** Checker partition of all transactions. Their keys share a partition, so they form one state. */
const TXN_PARTITION = "t";

export type RecordedOperation = Operation<KvInput | TxnInput, KvOutput | TxnOutput | null>;

/** A history operation plus metadata that the checker's models do not use. */
export interface RecordedCall {
  readonly history: HistoryName;
  readonly operation: RecordedOperation;
  readonly callMs: number;
  /** Time of the response, or undefined if the outcome is unknown. */
  readonly returnMs: number | undefined;
  readonly ttlMs: number | undefined;
  /** Partition named in the response. */
  readonly respondedBy: number | undefined;
}

/** Highest applied index that a session has seen, by partition. */
export type SessionPositions = Map<number, number>;

interface OpenCall {
  readonly plan: PlannedCall;
  readonly process: number;
  readonly call: number;
  readonly callMs: number;
  return: number | undefined;
  returnMs: number | undefined;
  output: KvOutput | TxnOutput | null;
  applied: number | undefined;
  respondedBy: number | undefined;
  /** Whether the call definitely had no effect, which excludes it from the history. */
  dropped: boolean;
}

export interface ClientHost {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly nodes: readonly SimNode[];
  readonly options: SimOptions;
  readonly load: Load;
  /** Returns the next logical timestamp, which totally orders invocations and returns. */
  nextEventIndex(): number;
  /** Reports a response that no client should ever receive. */
  onViolation(message: string): void;
}

/** State of one client: its observations and its write session. */
interface Client {
  process: number;
  readonly revisions: Map<string, number>;
  readonly sessionId: string;
  sequence: number;
  readonly positions: SessionPositions;
  readonly teller: Teller;
}

export class Clients {
  readonly #host: ClientHost;
  readonly #random: SeededRandom;
  readonly #batches: SeededRandom;
  readonly #failingTxns: SeededRandom;
  readonly #together: SeededRandom;
  readonly #workload: Workload;
  readonly #http: HttpClient;
  readonly #calls: OpenCall[] = [];
  #processes = 0;
  #stopped = false;
  #busy = 0;
  /** Applied indexes that each client has observed through its reads and writes. */
  readonly sessions: SessionPositions[] = [];
  decided = 0;
  unknown = 0;

  constructor(host: ClientHost) {
    this.#host = host;
    this.#random = host.random.stream("workload");
    this.#workload = new Workload(this.#random, host.options);
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
    // Separate random streams keep these features from changing runs that do not use them.
    this.#batches = host.random.stream("batches");
    this.#failingTxns = host.random.stream("futile");
    this.#together = host.random.stream("together");
  }

  /** Number of calls in flight. */
  get busy(): number {
    return this.#busy;
  }

  /** Whether all calls that the schedule allows have finished. */
  get isExhausted(): boolean {
    return this.#busy === 0 && !this.#mayCall();
  }

  #mayCall(): boolean {
    return this.#calls.length < (this.#host.options.operationsMax ?? Infinity);
  }

  start(): void {
    for (let i = 0; i < this.#host.options.clients; i++) {
      const bytes = this.#random.bytes(16);
      const sessionId = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
      const client = { ...this.#newClient(), sessionId };
      this.sessions.push(client.positions);
      this.#next(client);
    }
  }

  #newClient(): Client {
    return {
      process: this.#processes++,
      revisions: new Map(),
      sessionId: "",
      sequence: 0,
      positions: new Map(),
      teller: new Teller(),
    };
  }

  /** Stops starting new calls. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Starts a final read of every key, each as a new checker process. Returns the number of keys.
   */
  readAll(): number {
    this.#http.disableHangUps();
    const keys = this.#workload.allKeys();
    for (const { history, key } of keys) {
      const client = this.#newClient();
      this.#busy++;
      this.#call(client, readCall(history, key)).then(() => this.#busy--);
    }
    return keys.length;
  }

  /** Returns the recorded calls, except those that definitely had no effect. */
  calls(): RecordedCall[] {
    return this.#calls.filter((call) => !call.dropped).map((call) => ({
      history: call.plan.history,
      callMs: call.callMs,
      returnMs: call.returnMs,
      ttlMs: call.plan.ttlMs,
      respondedBy: call.respondedBy,
      operation: {
        process: call.process,
        call: call.call,
        return: call.return,
        input: call.plan.input,
        output: call.output,
        ...(call.applied === undefined ? {} : { applied: call.applied }),
        ...(call.plan.history === "txn" ? { partition: TXN_PARTITION } : {}),
      },
    }));
  }

  #next(client: Client): void {
    const { scheduler, options, load } = this.#host;
    const meanMs = 1000 * options.clients / options.operationsPerSecond;
    scheduler.schedule(load.pace(this.#random.between(0, 2 * meanMs)), () => {
      if (this.#stopped || !this.#mayCall()) return;
      this.#busy++;
      const call = () => this.#call(client, this.#workload.draw(client.revisions, client.teller));
      const isFailingTxn = this.#failingTxns.chance(options.failingTxnChance ?? 0);
      (isFailingTxn ? this.#sendFailingTransaction().then(call) : call()).then((known) => {
        this.#busy--;
        if (!known) client.process = this.#processes++;
        this.#next(client);
      });
    });
  }

  /** Sends a transaction that must fail, without retrying. */
  async #sendFailingTransaction(): Promise<void> {
    const node = this.#failingTxns.pick(this.#host.nodes.filter(({ retired }) => !retired));
    const result = await this.#http.send(
      node,
      buildFailingTransaction(TXN_KEYS, this.#failingTxns),
    );
    const violation = result.kind === "decided"
      ? checkFailingTransaction(result.response)
      : undefined;
    if (violation !== undefined) this.#host.onViolation(violation);
  }

  /** Runs one call with retries. Returns true if its outcome is known. */
  async #call(client: Client, plan: PlannedCall): Promise<boolean> {
    const { scheduler, nodes, trace } = this.#host;
    const call: OpenCall = {
      plan,
      process: client.process,
      call: this.#host.nextEventIndex(),
      callMs: scheduler.nowMs,
      return: undefined,
      returnMs: undefined,
      output: null,
      applied: undefined,
      respondedBy: undefined,
      dropped: false,
    };
    this.#calls.push(call);
    const keyed = this.#idempotencyHeaders(client, call);
    const repeatable = plan.isRead || keyed !== undefined;
    const who = `c${call.process}`;
    trace.note(scheduler.nowMs, who, `#${call.call} ${JSON.stringify(plan.input)}`);
    // Session writes are not batched, because a batch in a session must stay within one partition.
    const { batchChance = 0 } = this.#host.options;
    const inBatch = keyed?.["pontoon-session"] === undefined && this.#batches.chance(batchChance)
      ? wrapInBatch(plan, this.#batches)
      : undefined;
    const { headers } = inBatch?.call ?? plan;
    // A batch has further operations, on other keys.
    const keys = inBatch
      ? undefined
      : plan.history === "txn"
      ? TXN_KEYS
      : [String((plan.input as KvInput).key)];
    const sent = { ...inBatch?.call ?? plan, headers: { ...headers, ...keyed }, keys };
    const { callsChance = 0 } = this.#host.options;
    let mayTravel = inBatch === undefined && callsChance > 0 &&
      (plan.isRead || keyed?.["pontoon-session"] !== undefined);
    let doubt = false;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      // Each attempt picks a random node, so retries get past nodes that are down.
      const node = this.#random.pick(nodes.filter(({ retired }) => !retired));
      const travelling = mayTravel && this.#together.chance(callsChance)
        ? wrapInCallBatch(sent, this.#together)
        : undefined;
      const sending = await this.#http.send(
        node,
        travelling ? { ...travelling.call, keys: undefined } : sent,
      );
      const result = (travelling ?? inBatch)?.attemptOf(sending) ?? sending;
      const reported = result.kind === "decided"
        ? `${result.response.status} ${result.response.body.slice(0, 80)}`
        : `${result.kind} (${result.reason})`;
      trace.note(scheduler.nowMs, who, `#${call.call} ${node.name} -> ${reported}`);
      if (result.kind === "decided") {
        this.#decide(client, call, result.response);
        return true;
      }
      if (result === TOO_LONG) mayTravel = false;
      if (result.kind === "unknown") doubt = true;
      if (!repeatable && doubt) break;
      await this.#http.pause(20 + this.#random.float() * 100);
    }
    if (plan.isRead || !doubt) {
      call.dropped = true;
      return true;
    }
    this.unknown++;
    return false;
  }

  /** Returns an idempotency header for the write, or undefined to send it without one. */
  #idempotencyHeaders(
    client: Client,
    { plan, call }: OpenCall,
  ): Readonly<Record<string, string>> | undefined {
    const { keyedChance, sessionChance } = this.#host.options;
    if (plan.isRead || !this.#random.chance(keyedChance)) return undefined;
    if (!this.#random.chance(sessionChance)) return { "idempotency-key": `op-${call}` };
    // A client has one call in flight, so all earlier calls have completed or been abandoned.
    const sequence = ++client.sequence;
    const place = `${client.sessionId};seq=${sequence};ack=${sequence - 1}`;
    const isQuick = this.#host.options.callsChance !== undefined;
    return { "pontoon-session": isQuick ? `${place};quick` : place };
  }

  #decide(client: Client, call: OpenCall, response: HttpResponse): void {
    const output = parseOutput(call.plan, response);
    if (typeof output === "string") return this.#host.onViolation(output);
    call.return = this.#host.nextEventIndex();
    call.returnMs = this.#host.scheduler.nowMs;
    call.output = output;
    const applied = response.headers.get("pontoon-applied");
    if (applied !== null) call.applied = Number(applied);
    else this.#host.onViolation(`${response.status} response has no Pontoon-Applied header`);
    const partition = response.headers.get("pontoon-partition");
    if (partition !== null) {
      call.respondedBy = Number(partition);
      advance(client.positions, call.respondedBy, call.applied ?? 0);
    }
    const { input } = call.plan;
    if (input.f === "txn") {
      client.teller.observe(input, output as TxnOutput);
      const violation = findBankViolation(input, output as TxnOutput);
      if (violation !== undefined) this.#host.onViolation(violation);
    } else if ((output as KvOutput).revision !== undefined) {
      client.revisions.set(String(input.key), (output as KvOutput).revision!);
    }
    this.decided++;
  }
}

/** Records that the session has seen `index` of `partition`. */
export function advance(positions: SessionPositions, partition: number, index: number): void {
  positions.set(partition, Math.max(index, positions.get(partition) ?? 0));
}
