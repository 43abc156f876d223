// Runs the clients of the simulator's whole-API workload (`test/sim/workloads/api/`) on real sockets and real
// time. Each call of the runner is one turn of a client. The turn's requests are recorded in the
// history of their key group, which is checked against the sequential model.

import { Level } from "../../../src/base/levels.ts";
import { DenoNetwork } from "../../../src/platform/deno/network.ts";
import { type Environment, TIMEOUT_MS } from "../../sim/workloads/api/environment.ts";
import { type ClockBounds, type Entry, hasReply } from "../../sim/workloads/api/history.ts";
import { KeyGroup } from "../../sim/workloads/api/key_group.ts";
import { ALL_FAMILIES, ALL_STYLES, STYLES } from "../../sim/workloads/api/options.ts";
import { TRANSIENT } from "../../sim/workloads/api/rejections.ts";
import { Users } from "../../sim/workloads/api/users.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { sleep } from "../../../chaos/base/sleep.ts";
import type { SystemNode } from "../../../chaos/types.ts";
import { nameApiAnomaly } from "./anomalies.ts";
import { UNPOOLED_CLIENT } from "../../../chaos/workloads/session.ts";
import type {
  Call,
  Conclusion,
  Outcome,
  RecordedRun,
  Violation,
  WorkloadRun,
  WorkloadSettings,
} from "../../../chaos/workloads/types.ts";

/** Limits at which a group is replaced, so that its history stays quick to check. */
const GROUP_ENTRIES_MAX = 40;
const GROUP_UNKNOWN_MAX = 4;
/** Number of groups that the final reads cover, evenly spread over the run. */
const FINAL_GROUPS_MAX = 100;
/** Number of illegal groups that are reported. Naming an anomaly repeats the check many times. */
const REPORTED_MAX = 3;
/** Tolerated lag of partition time. The `ttl` workload checks the exact bounds. */
const CLOCK_LAG_MS = 10_000;
const INTERRUPT_CHANCE = 0.02;

export class ApiRun implements WorkloadRun {
  readonly isSerial = true;
  readonly #env: Environment;
  readonly #slots: (KeyGroup | undefined)[];
  readonly #groups: KeyGroup[] = [];
  readonly #users = new Map<string, Users>();
  /** Input of the call that made each request, which identifies that call in the history. */
  readonly #inputs = new Map<Entry, unknown>();
  readonly #violations: Violation[] = [];
  /** The checker's reports of illegal groups. */
  readonly #reports: string[] = [];

  constructor({ keys, nodes, random }: WorkloadSettings) {
    this.#slots = Array(keys).fill(undefined);
    this.#env = {
      random: new SeededRandom(random()),
      get nodes() {
        return nodes();
      },
      locate: (node) => ({
        url: `http://${(node as SystemNode).http}`,
        get redis() {
          const { address, ports } = (node as SystemNode).endpoint;
          return address.replace(/\d+$/, String(ports.redis));
        },
      }),
      network: new DenoNetwork(),
      fetch: (input, init) => fetch(input, { ...init, client: UNPOOLED_CLIENT }),
      sdkOptions: { timeoutMs: TIMEOUT_MS },
      // Faults are not known in advance.
      hasClockFaults: true,
      interruptChance: () => INTERRUPT_CHANCE,
      featureLevel: () =>
        Math.max(...Object.values(Level).filter((one) => typeof one === "number")),
      sleep,
      note() {},
      waives: () => true,
      onError: (message) => {
        if (TRANSIENT.test(message)) return;
        this.#violations.push({ anomaly: "rejected valid request", message, calls: [] });
      },
    };
  }

  #pickGroup(): KeyGroup {
    const { random } = this.#env;
    const slot = random.int(this.#slots.length);
    const { entries } = this.#slots[slot]?.history ?? {};
    const isUsable = entries !== undefined && entries.length < GROUP_ENTRIES_MAX &&
      entries.filter(({ outcome }) => outcome === "unknown").length < GROUP_UNKNOWN_MAX;
    if (isUsable) return this.#slots[slot]!;
    const name = `g${this.#groups.length}`;
    const families = random.chance(0.3) ? ["string"] as const : ALL_FAMILIES;
    const options = { families, styles: ALL_STYLES, commandShare: random.pick([1, 0.4, 0.2]) };
    this.#groups.push(new KeyGroup(name, random.stream(name), options, Date.now));
    return this.#slots[slot] = this.#groups.at(-1)!;
  }

  /** Builds the call in which the user `name` runs `turn`. It succeeds if any request does. */
  #call(
    name: string,
    kind: string,
    style: string,
    group: KeyGroup,
    turn: (users: Users) => Promise<unknown>,
  ): Call {
    const input = { f: `${kind} ${style}`, key: group.prefix };
    const perform = async (): Promise<Outcome> => {
      if (!this.#users.has(name)) this.#users.set(name, new Users(this.#env, name, undefined));
      const { entries } = group.history;
      const from = entries.length;
      try {
        await turn(this.#users.get(name)!);
      } catch (cause) {
        // The clients throw if a response is malformed or out of order.
        const message = `${input.f} on ${input.key}: ${cause}`;
        this.#violations.push({ anomaly: "invalid response", message, calls: [] });
      }
      const own = entries.slice(from).filter(({ process }) => process === name);
      for (const entry of own) this.#inputs.set(entry, input);
      if (own.some(hasReply)) return { type: "ok", output: null };
      return own.some(({ outcome }) => outcome === "unknown")
        ? { type: "info", error: "the outcome is unknown" }
        : { type: "fail", error: "no request was applied" };
    };
    return { kind, input, perform };
  }

  next(client: number): Call {
    const { random } = this.#env;
    const style = random.pick(ALL_STYLES);
    const [kind] = Object.entries(STYLES).find(([, own]) =>
      (own as readonly string[]).includes(style)
    )!;
    const group = this.#pickGroup();
    return this.#call(`u${client}`, kind, style, group, (users) => users.run(style, group));
  }

  after(): readonly Call[] {
    const step = Math.ceil(this.#groups.length / FINAL_GROUPS_MAX);
    return this.#groups.filter((_, i) => i % step === 0).map((group) =>
      this.#call("last", "redis", "final", group, async ({ redis }) => {
        if (await redis.connect()) await redis.pipeline(group, "final", group.redis.readAll());
      })
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.#users.values()].map((users) => users.close()));
  }

  conclude({ calls, faults }: RecordedRun): Conclusion {
    const lagMs = faults.some(({ kind }) => kind.startsWith("clock-")) ? Infinity : CLOCK_LAG_MS;
    const clock: ClockBounds = { lagMs, lingerMs: CLOCK_LAG_MS, stableFromMs: Infinity };
    const places = new Map<unknown, number>(calls.map(({ input, call }) => [input, call]));
    const violations: Violation[] = [];
    let undecided = 0;
    for (const { history, prefix } of this.#groups) {
      if (violations.length === REPORTED_MAX) break;
      const verdict = history.check(clock);
      if (verdict.undecided) undecided++;
      if (verdict.violation === undefined) continue;
      const { anomaly, message, entries } = nameApiAnomaly(history, clock, verdict.violation);
      violations.push({
        anomaly,
        message,
        calls: entries.flatMap((one) => places.get(this.#inputs.get(one)) ?? []),
      });
      this.#reports.push(`Keys ${prefix}*, ${anomaly}: ${verdict.violation}\n`);
    }
    const { length } = this.#groups;
    return {
      violations: [...violations, ...this.#violations],
      holds: "linearizable across all frontends",
      ...2 * undecided > length &&
        { undecided: `the checker gave up on ${undecided} of ${length} key groups` },
      figures: [{
        label: "key groups",
        value: String(length),
        note: violations.length > 0
          ? "counterexamples.txt lists the requests"
          : `${undecided} undecided`,
      }],
    };
  }

  files(): Readonly<Record<string, string>> {
    return this.#reports.length === 0 ? {} : { "counterexamples.txt": this.#reports.join("\n") };
  }
}
