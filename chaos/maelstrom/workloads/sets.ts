// Maelstrom's `broadcast` and `g-set` workloads. Both test an eventually consistent grow-only set;
// they differ in message names and in the initial `topology` message.

import type { Json } from "../../../checker/mod.ts";
import type {
  Call,
  RecordedRun,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "../../workloads/types.ts";
import { inputValue, rpcCall } from "../calls.ts";
import { checkElements } from "../set_checker.ts";
import { canonicalJson } from "../json.ts";
import { DEFAULTS } from "../options.ts";
import { buildTopology } from "../topology.ts";

/** Message and field names of one of the two protocols. */
interface ProtocolNames {
  readonly add: "broadcast" | "add";
  /** Request field that holds the element. */
  readonly element: "message" | "element";
  /** Response field that holds the result of a read. */
  readonly all: "messages" | "value";
  readonly noun: string;
}

class ElementsRun implements WorkloadRun {
  readonly before: readonly Call[];
  readonly #settings: WorkloadSettings;
  readonly #words: ProtocolNames;
  /** Acknowledged elements, as canonical JSON. */
  readonly #known = new Set<string>();
  #final: (ReadonlySet<string> | undefined)[] = [];
  #next = 0;

  constructor(settings: WorkloadSettings, words: ProtocolNames, before: readonly Call[] = []) {
    this.before = before;
    this.#settings = settings;
    this.#words = words;
  }

  next(): Call {
    const { add, element } = this.#words;
    if (this.#settings.random() < 0.5) return this.#read();
    const value = this.#next++;
    return rpcCall({ value, body: { type: add, [element]: value } });
  }

  #read(at?: number): Call {
    const { all } = this.#words;
    return rpcCall({
      body: { type: "read" },
      reads: true,
      at,
      expected: `"${all}": […]`,
      read: (response) => Array.isArray(response[all]) ? response[all] : undefined,
    });
  }

  saw(call: Call, outcome: { type: string; output?: Json }): void {
    const { kind, at } = call;
    if (outcome.type !== "ok") return;
    if (kind === this.#words.add) this.#known.add(canonicalJson(inputValue(call)));
    else if (kind === "read" && at !== undefined) {
      this.#final[at] = new Set((outcome.output as readonly Json[]).map(canonicalJson));
    }
  }

  after(): readonly Call[] {
    this.#final = [];
    return this.#settings.nodes().map((_, at) => this.#read(at));
  }

  settled(): boolean {
    return this.#final.every((seen) => [...this.#known].every((text) => seen?.has(text)));
  }

  conclude({ calls, isComplete = false }: RecordedRun) {
    const { add, noun } = this.#words;
    const own = calls.filter(({ kind }) => kind !== "topology");
    return checkElements(own, ({ kind }) => kind === add, noun, isComplete);
  }
}

export const broadcast: WorkloadDefinition = {
  name: "broadcast",
  summary: "messages reach every node",
  needs: ["messages"],
  kinds: ["broadcast", "read"],
  start(settings) {
    const names = settings.nodes().map(({ name }) => name);
    const { topology } = settings.maelstrom ?? DEFAULTS;
    const neighbours = buildTopology(topology, names);
    const body = { type: "topology", topology: neighbours as Json };
    const before = names.map((_, at) => rpcCall({ at, body }));
    const words = { element: "message", all: "messages", noun: "message" } as const;
    return new ElementsRun(settings, { add: "broadcast", ...words }, before);
  },
};

export const gSet: WorkloadDefinition = {
  name: "g-set",
  summary: "an eventually consistent grow-only set",
  needs: ["messages"],
  kinds: ["add", "read"],
  start: (settings) =>
    new ElementsRun(settings, { add: "add", element: "element", all: "value", noun: "element" }),
};
