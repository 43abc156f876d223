// Bursts of the whole-API workload's requests: clients of all frontends share a group of keys, whose
// history must be linearizable (`../api/history.ts`).

import { KeyGroup } from "./api/key_group.ts";
import { ALL_STYLES, type Style } from "./api/options.ts";
import { Users } from "./api/users.ts";
import { countWaiver } from "../checks/tally.ts";
import { type Aim, type BurstHost, type BurstWorkload, requireThat } from "./burst.ts";

const CLIENTS = 2;
const REQUESTS_MAX = 4;
/** Number of requests, and of unknown outcomes, after which a group is replaced. */
const GROUP_ENTRIES_MAX = 30;
const GROUP_UNKNOWN_MAX = 4;
/** `deadlines.ts` checks the time, so a key of a group may expire whenever it has a short TTL. */
const ANY_TIME = { lagMs: Infinity, lingerMs: Infinity, stableFromMs: Infinity };

export class SharedKeysWorkload implements BurstWorkload {
  readonly #host: BurstHost;
  readonly #styles: readonly Style[];
  readonly #groups: KeyGroup[] = [];
  #userCount = 0;

  constructor(host: BurstHost) {
    const { random } = host.env;
    this.#host = host;
    this.#styles = [random.pick(ALL_STYLES), ...ALL_STYLES.filter(() => random.chance(0.3))];
  }

  async burst({ node }: Aim): Promise<void> {
    const { env, pickNode } = this.#host;
    const group = this.#findGroup();
    await Promise.all(Array.from({ length: CLIENTS }, async (_, i) => {
      const users = new Users(env, `u${this.#userCount++}`, undefined, i === 0 ? node : pickNode());
      for (let left = 1 + env.random.int(REQUESTS_MAX); left > 0; left--) {
        await users.run(env.random.pick(this.#styles), group);
      }
      await users.close();
    }));
  }

  #findGroup(): KeyGroup {
    const { entries } = this.#groups.at(-1)?.history ?? {};
    const isUsable = entries !== undefined && entries.length < GROUP_ENTRIES_MAX &&
      entries.filter(({ outcome }) => outcome === "unknown").length < GROUP_UNKNOWN_MAX;
    if (!isUsable) {
      const name = `g${this.#groups.length}`;
      const random = this.#host.env.random.stream(name);
      this.#groups.push(new KeyGroup(name, random, { styles: this.#styles }, () => Date.now()));
    }
    return this.#groups.at(-1)!;
  }

  conclude(): Promise<void> {
    for (const { history } of this.#groups) {
      const { violation, undecided } = history.check(ANY_TIME);
      requireThat("the API is linearizable", violation === undefined, () => violation!);
      if (undecided) countWaiver("a history that the search has not decided");
    }
    return Promise.resolve();
  }
}
