// The agent's own nftables table. It drops only incoming packets, as a network would: a drop on the
// way out would fail the sender's system call.

import { run } from "../../scripts/support/run.ts";
import type { FilterRules } from "./protocol.ts";

const CHAIN = "chain input { type filter hook input priority 0; policy accept; }";

export class HostTable {
  /** The table's family and name. */
  readonly #name: string;
  /** The words that run `nft` with enough privileges. */
  #nft: readonly string[] | undefined;
  /** The last command. Commands run in order, so that an older rule never replaces a newer one. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(id: string) {
    this.#name = `inet pontoon_chaos_${id}`;
  }

  /** Finds out how to run `nft`, and changes nothing. Returns the reason if there is no way. */
  async open(): Promise<string | undefined> {
    let reason = "";
    for (
      const [program, ...args] of Deno.uid() === 0 ? [["nft"]] : [["nft"], ["sudo", "-n", "nft"]]
    ) {
      try {
        const input = `table ${this.#name} {\n${CHAIN}\n}\n`;
        await run(program!, [...args, "--check", "-f", "-"], { input });
        this.#nft = [program!, ...args];
        return undefined;
      } catch (cause) {
        if (program === "nft" && cause instanceof Deno.errors.NotFound) {
          return "lacks nft (apt-get install nftables)";
        }
        reason = (cause as Error).message.split("\n")[0]!;
      }
    }
    return Deno.uid() === 0
      ? `cannot use nftables (${reason})`
      : "does not let this user run nft (log in as root, or allow sudo nft without a password)";
  }

  /** Replaces all rules in one transaction. The counters keep their values. */
  async replaceRules({ counters, sshPorts, rules }: FilterRules): Promise<void> {
    const ports = `{ ${[...new Set(sshPorts)].join(", ")} }`;
    const all = [`tcp dport ${ports} accept`, `tcp sport ${ports} accept`, ...rules];
    await this.#execute(
      ["-f", "-"],
      [
        `table ${this.#name} {`,
        ...counters.map((name) => `counter ${name} { }`),
        CHAIN,
        "}",
        `flush chain ${this.#name} input`,
        ...all.map((rule) => `add rule ${this.#name} input ${rule}`),
      ],
    );
  }

  listCounters(): Promise<string> {
    return this.#execute(["--json", "list", "counters", "table", ...this.#name.split(" ")]);
  }

  /** Deletes the table, if it exists. */
  async remove(): Promise<void> {
    if (this.#nft === undefined) return;
    await this.#execute(["-f", "-"], [`add table ${this.#name}`, `delete table ${this.#name}`]);
  }

  #execute(args: readonly string[], lines?: readonly string[]): Promise<string> {
    const [program, ...first] = this.#nft!;
    const options = lines && { input: `${lines.join("\n")}\n` };
    const output = this.#last.then(() => run(program!, [...first, ...args], options));
    this.#last = output.catch(() => {});
    return output;
  }
}
