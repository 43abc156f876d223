// Bugs in admission control, which show only when the nodes lack CPU time.

import type { Mutant } from "../types.ts";

export const ADMISSION_MUTANTS: readonly Mutant[] = [
  {
    name: "gate-admits-everything",
    theme: "overload",
    breaks: "a node keeps serving through a spike, and is not taken for dead",
    file: "src/node/admission/gate.ts",
    target: "return this.#resources.window.hasRoom && nowMs < this.#stalledFromMs;",
    replacement: "return nowMs > -this.#stalledFromMs;",
  },
];
