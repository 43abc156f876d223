// The longest stall that each input may cause. `docs/internals/benchmarks.md` has the same bounds.

import { REDIS_SCRIPT_MS_MAX } from "../../../src/base/limits.ts";

const STALL_MS_MAX = 100;

/** The inputs with a higher bound, as patterns for `NAME: INPUT`. The first match applies. */
const KNOWN_STALLS: readonly { readonly inputs: RegExp; readonly boundMs: number }[] = [
  // Compiling a script of several MiB, and scripts that list, read, write or copy very much.
  { inputs: /(?:eval|eval_ro|script load) \$(?:source|huge)/, boundMs: 500 },
  { inputs: /\$(?:scans|compares|writes|spans|copier)\b/, boundMs: 500 },
  // An argument of 15 MiB, or as many arguments as a command may have.
  { inputs: /\$huge\b|\[ .* \]/, boundMs: 400 },
  // A reply or a copy of many MiB.
  { inputs: /@zeros|%40zeros|: gets|^copy: |^exec: .*(?:SMEMBERS|@noise)/, boundMs: 400 },
  { inputs: /^(?:sort|sort_ro|zunion|xread|xreadgroup|xinfo\|stream|GET \/keys): /, boundMs: 400 },
  { inputs: /^(?:xrange|xrevrange|[sz]randmember|hrandfield): .*#/, boundMs: 400 },
  // A pattern that backtracks in a member of 500 KB.
  { inputs: /@fat\w+ .*\$backtrack/, boundMs: 400 },
  // One call of a string function in a script, and converting its result.
  { inputs: /\$(?:upper|giant)\b/, boundMs: REDIS_SCRIPT_MS_MAX },
];

/** Returns the bound of an input, which is given as `NAME: INPUT`. */
export function findBoundMs(label: string): number {
  return KNOWN_STALLS.find(({ inputs }) => inputs.test(label))?.boundMs ?? STALL_MS_MAX;
}
