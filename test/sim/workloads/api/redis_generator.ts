// Generates Redis requests from the templates of the modelled commands.

import type { SeededRandom } from "../../world/random.ts";
import type { KeyGroup } from "./key_group.ts";
import type { ModelCommand } from "./model/command.ts";
import type { Words } from "./model/database.ts";
import { KEY_COMMANDS } from "./model/keys.ts";
import { FAMILIES } from "./model/redis.ts";

/** A deadline long after every run: the start of the year 2100. */
const DISTANT_SECONDS = 4_102_444_800;

function isBlocking(template: string): boolean {
  return /\b(wait|BLOCK)\b/.test(template);
}

export class RedisGenerator {
  readonly #group: KeyGroup;
  readonly #random: SeededRandom;
  readonly #templates: readonly string[];
  readonly #blocking: readonly string[];
  readonly #placeholders: ReadonlyMap<string, () => string | number>;
  #streamIds = 0;

  /** @param share fraction of the templates to use */
  constructor(group: KeyGroup, random: SeededRandom, share: number) {
    this.#group = group;
    this.#random = random;
    const list = (rows: readonly ModelCommand[]) => rows.flatMap(({ templates }) => templates);
    const own = group.families.flatMap((name) => {
      const { commands, read, create } = FAMILIES[name];
      const subset = list(commands).filter(() => random.chance(share));
      const basics = Array(1 + (subset.length >> 3)).fill([read, ...create]).flat();
      return [...subset, ...basics];
    });
    const generic = list(KEY_COMMANDS).filter(() => random.chance(0.3 * share));
    this.#templates = [...own, ...own, ...generic].filter((template) => !isBlocking(template));
    this.#blocking = group.families.flatMap((name) => list(FAMILIES[name].commands))
      .filter(isBlocking);
    this.#placeholders = new Map(Object.entries({
      k: () => group.key(),
      v: () => group.value(),
      m: () => group.member(),
      n: () => 1 + random.int(5),
      i: () => random.int(7) - 3,
      r: () => random.int(5) - 1.5,
      b: () => random.int(2),
      o: () => random.int(40),
      ms: () => group.ttlMs(),
      s: () => Math.ceil(group.ttlMs() / 1000),
      ats: () => DISTANT_SECONDS + random.int(3),
      atms: () => DISTANT_SECONDS * 1000 + random.int(3),
      when: () => random.pick(["NX", "XX", "GT", "LT"]),
      side: () => random.pick(["LEFT", "RIGHT"]),
      wait: () => 0.05,
      score: () => random.pick(["-inf", "+inf", `${random.int(6)}`, `(${random.int(6)}`]),
      name: () => random.pick(["-", "+", `[${group.member()}`, `(${group.member()}`]),
      newid: () => `${++this.#streamIds}-1`,
      id: () => `${Math.max(1, this.#streamIds + 1 - random.int(8))}-1`,
      g: () => random.chance(0.8) ? "workers" : "auditors",
      c: () => `c${random.int(3)}`,
    }));
  }

  command(template = this.#random.pick(this.#templates)): Words {
    return template.split(" ").map((word) => String(this.#placeholders.get(word)?.() ?? word));
  }

  commands(): Words[] {
    const commands = Array.from({ length: 1 + this.#random.int(4) }, () => this.command());
    const key = commands.at(-1)!.find((word) => this.#group.keys.includes(word));
    if (this.#group.habits.includes("expire") && key !== undefined && this.#random.chance(0.5)) {
      commands.push(this.command("PEXPIRE k ms").with(1, key));
    }
    return commands;
  }

  get hasBlockingCommands(): boolean {
    return this.#blocking.length > 0;
  }

  /** Returns a blocking command, or another command if the group's families have none. */
  blockingCommand(): Words {
    return this.command(this.hasBlockingCommands ? this.#random.pick(this.#blocking) : undefined);
  }

  /** Returns commands that read every key completely, whichever of the group's types it has. */
  readAll(): Words[] {
    const { families, keys } = this.#group;
    const reads = new Set(["GET k", "PTTL k", ...families.map((name) => FAMILIES[name].read)]);
    return keys.flatMap((key) => [...reads].map((template) => template.split(" ").with(1, key)));
  }
}
