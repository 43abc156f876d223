// Checks that the mutants that the simulator cannot kill are killed by their dedicated tests.

import { cpSync } from "node:fs";
import { assert, assertMatch } from "@std/assert";
import { MUTANTS } from "../../chaos/mutants/catalogue.ts";
import { MutatedCheckout } from "../../chaos/mutants/mutated_checkout.ts";
import { hasOwnTest } from "../../chaos/mutants/types.ts";
import { lockFlag } from "../../scripts/support/lock_file.ts";
import { BUILT_VARIABLE } from "../../scripts/support/node_script.ts";
import { selectTurn } from "./rotation.ts";

const ROOT = new URL("../../", import.meta.url);
const TIMEOUT_MS = 300_000;
/** The report of a test that has run and failed. A file that cannot be loaded has none. */
const KILL = / \.\.\. FAILED \(/;
const OWN = MUTANTS.filter(hasOwnTest);
const TURN_SIZE = 20;

/** Returns the `deno` arguments that run a mutant's test. */
function commandOf({ recipe }) {
  return recipe.split(" ").slice(1);
}

/** Copies the tests and their helpers, which a simulator tree does not include. */
function copyTests(tree) {
  for (const folder of ["test", "scripts"]) {
    cpSync(new URL(folder, ROOT), `${tree.folder}/${folder}`, { recursive: true });
  }
}

Deno.test("mutants with a dedicated test are killed by it", async (t) => {
  const tree = MutatedCheckout.create();
  try {
    copyTests(tree);
    for (const mutant of selectTurn(OWN, TURN_SIZE, ({ name }) => name)) {
      await t.step(mutant.name, async () => {
        tree.switchTo(mutant);
        const [operation, ...words] = commandOf(mutant);
        const { code, stdout } = await new Deno.Command(Deno.execPath(), {
          args: [operation, lockFlag("."), "--fail-fast", ...words],
          cwd: tree.folder,
          // The runner's bundles have no mutant.
          env: { NO_COLOR: "1", [BUILT_VARIABLE]: "" },
          signal: AbortSignal.timeout(TIMEOUT_MS),
        }).output();
        assert(code !== 0, `${mutant.recipe} passes with the mutant: strengthen that test`);
        assertMatch(new TextDecoder().decode(stdout), KILL);
      });
    }
  } finally {
    tree.remove();
  }
});
