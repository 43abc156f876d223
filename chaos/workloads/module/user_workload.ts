// Implements `--workload ./mine.ts`. All of the module's code, its checks included, runs in a host
// process (`host.ts`), and the runner's own clients decide when and where each operation runs.
//
// With `--edge`, the generated operations go to the proxies. The others still go to the nodes.

import { sleepUnlessAborted } from "../../base/sleep.ts";
import type { Op } from "../../workload_module.ts";
import { extendTimeoutMs } from "../operations.ts";
import type {
  Call,
  Conclusion,
  EdgeEndpoint,
  EdgeUse,
  KeyCalls,
  RecordedRun,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../types.ts";
import {
  chooseEdge,
  listNodeAddresses,
  onEveryNode,
  toCall,
  toHistory,
  toTarget,
} from "./calls.ts";
import { HANG_TIMEOUT_MS, HostProcess } from "./host_process.ts";
import type { WorkloadDescription } from "./protocol.ts";

/** Time that the check may continue after an interruption. */
const INTERRUPT_GRACE_MS = 700;

/** What each module that has been loaded declares, by its path. */
const descriptions = new Map<string, WorkloadDescription>();

function chooseTimeoutMs(calls: RecordedRun["calls"]): number {
  return extendTimeoutMs(HANG_TIMEOUT_MS, calls.length);
}

class UserRun implements WorkloadRun {
  readonly newKey?: () => KeyCalls;
  readonly edgeUse: { -readonly [Name in keyof EdgeUse]: EdgeUse[Name] } = { servedCount: 0 };
  readonly #path: string;
  readonly #isPerClient: boolean;
  readonly #settings: WorkloadSettings;
  readonly #seed: number;
  #host: HostProcess | undefined;
  #loaded: Promise<unknown> | undefined;

  constructor(path: string, settings: WorkloadSettings) {
    this.#path = path;
    this.#settings = settings;
    this.#seed = Math.floor(settings.random() * 2 ** 32);
    this.#isPerClient = descriptions.get(path)?.isPerClient === true;
    // The runner knows none of the module's keys, so a nemesis aims its ordinary operations. It
    // must not take those of a client's own generator, and cannot aim those that go to a proxy.
    if (this.#isPerClient || settings.edges?.length) return;
    this.newKey = () => ({ write: this.#draw(false), read: () => this.#draw(true) });
  }

  /** Starts the host at its first use, because the checker's worker also creates runs. */
  async #load(): Promise<HostProcess> {
    this.#host ??= new HostProcess(this.#path);
    await (this.#loaded ??= this.#host.ask("import", {
      keys: this.#settings.keys,
      seed: this.#seed,
      routes: this.#settings.routes,
      hasEdges: !!this.#settings.edges?.length,
    }));
    return this.#host;
  }

  /** @param edge the proxy that gets the operation in place of a node */
  #toCall(input: Op, owner?: number, edge?: EdgeEndpoint): Call {
    const { hasClient = false, nodes, edges = [] } = this.#settings;
    const toProxy = (one: EdgeEndpoint) => ({ ...one, isEdgeProxy: true });
    return toCall(input, descriptions.get(this.#path)?.reads, async (node) => {
      const target = edge === undefined
        ? toTarget(node, nodes())
        : { ...toProxy(edge), avoided: listNodeAddresses(nodes()) };
      const request = { ...target, edges: edges.map(toProxy), input, owner, hasClient };
      const performed = await this.#host!.ask("perform", request);
      this.edgeUse.directCall ??= performed.directCall;
      if (edge !== undefined && performed.outcome.type === "ok") this.edgeUse.servedCount++;
      return performed;
    });
  }

  #toCalls(inputs: readonly Op[]): Call[] {
    return inputs.map((input) => this.#toCall(input));
  }

  async #draw(isRead?: boolean, owner?: number): Promise<Call> {
    const input = await (await this.#load()).ask("generate", { isRead, owner });
    const call = this.#toCall(input, owner, chooseEdge(this.#settings.edges, owner));
    return this.#isPerClient ? { ...call, isInSequence: true } : call;
  }

  get before(): Promise<Call[]> {
    return this.#load().then(async (host) => this.#toCalls(await host.ask("setup", null)));
  }

  next(client: number): Promise<Call> {
    return this.#draw(undefined, client);
  }

  read(client?: number): Promise<Call> | undefined {
    return this.#isPerClient ? undefined : this.#draw(true, client);
  }

  async after({ calls }: RecordedRun): Promise<Call[]> {
    const inputs = await (await this.#load()).ask("finalReads", {
      history: toHistory<Op, unknown>(calls),
    }, chooseTimeoutMs(calls));
    return onEveryNode(this.#toCalls(inputs), this.#settings.nodes());
  }

  async finalWrites({ calls, finalFrom }: RecordedRun): Promise<Call[]> {
    const history = toHistory<Op, unknown>(calls, finalFrom);
    return this.#toCalls(
      await (await this.#load()).ask("finalWrites", { history }, chooseTimeoutMs(calls)),
    );
  }

  async close(): Promise<void> {
    // `end` reports a failure of the module.
    await this.#host?.ask("closeClient", null).catch(() => {});
  }

  async conclude(
    { calls, faults, finalFrom, isComplete = false }: RecordedRun,
  ): Promise<Conclusion> {
    const host = await this.#load();
    const history = toHistory<Op, unknown>(calls, finalFrom);
    let isOver = false;
    const cutShort = async () => {
      await sleepUnlessAborted(Infinity, () => isOver || this.#settings.interrupted?.() === true);
      await sleepUnlessAborted(INTERRUPT_GRACE_MS, () => isOver);
      if (!isOver) await host.stop();
    };
    const timeoutMs = chooseTimeoutMs(calls);
    const verdict = host.ask("check", { history, isComplete, faults, timeoutMs }, 2 * timeoutMs)
      .finally(() => isOver = true);
    return { ...(await Promise.all([verdict, cutShort()]))[0], figures: [] };
  }

  async end(): Promise<void> {
    await this.#host?.stop();
    if (this.#host?.failure !== undefined) throw this.#host.failure;
  }
}

/** Returns the workload of the module at `path`. Its `kinds` are known once it has been loaded. */
export function findUserWorkload(path: string): WorkloadDefinition {
  return {
    name: path,
    summary: "the operations and checks of a module",
    needs: [],
    kinds: descriptions.get(path)?.kinds ?? [],
    opensClients: descriptions.get(path)?.opensClients,
    edgePrefixes: descriptions.get(path)?.edgePrefixes ?? [],
    async load() {
      if (descriptions.has(path)) return;
      const host = await HostProcess.start(path);
      try {
        descriptions.set(path, await host.ask("import", { keys: 1, seed: 1 }));
      } finally {
        await host.stop();
      }
    },
    start: (settings) => new UserRun(path, settings),
  };
}
