// Runs single tests and simulator seeds in a tree with mutant schemata, and prints a report after
// each. It replaces `Deno.test`, because `deno test` can neither attribute coverage to a test nor
// run the tests of several files in a given order.

import { $mutation } from "./switches.ts";

/** A test, all tests of a file (no `name`), or a seed. */
export type Check =
  | { readonly file: string; readonly name?: string }
  | { readonly theme: string; readonly seed: number };

export interface Order {
  readonly checks: readonly Check[];
  /** The mutant to switch on. The worker then stops at the first failure. */
  readonly mutant?: number;
}

export interface Report {
  readonly check: Check;
  readonly cpuMs: number;
  /** The mutants that the check could kill. */
  readonly infected: readonly number[];
  readonly failure?: string;
}

interface Definition {
  readonly name: string;
  readonly ignore?: boolean;
  fn(context: unknown): unknown;
}

const order: Order = JSON.parse(Deno.args[0]);
const print = console.log;
console.log = () => {};

/** Accepts each signature of `Deno.test` and `step`. */
function toDefinition(...args: unknown[]): Definition {
  const fields = { string: "name", function: "fn" };
  return Object.assign(
    {},
    ...args.map((arg) => (typeof arg) in fields ? { [fields[typeof arg]]: arg } : arg),
  );
}

async function runDefinition({ name, ignore, fn }: Definition): Promise<boolean> {
  if (!ignore) await fn({ name, step: (...args) => runDefinition(toDefinition(...args)) });
  return true;
}

const definitions = new Map<string, Definition[]>();
/** The mutants that ran while modules loaded. Any later check may depend on them. */
const loaded = new Set<number>();

async function load(path: string) {
  const module = await import(new URL(`../../../${path}`, import.meta.url).href);
  for (const id of $mutation.takeInfected()) loaded.add(id);
  return module;
}

async function loadTests(file: string): Promise<Definition[]> {
  if (!definitions.has(file)) {
    const own: Definition[] = [];
    const test = (...args: unknown[]) => own.push(toDefinition(...args));
    // The process exits without cleaning up.
    Object.defineProperty(Deno, "test", { value: Object.assign(test, { afterAll() {} }) });
    await load(file);
    definitions.set(file, own);
  }
  return definitions.get(file)!;
}

async function runSeed(theme: string, seed: number): Promise<void> {
  const { runSchedule } = await load("test/sim/run.ts");
  const { drawSchedule } = await load("test/sim/schedule.ts");
  const { failure } = await runSchedule(drawSchedule(seed, { theme }));
  // The tests that follow need the real limits.
  (await import("../../sim/limits/apply.ts")).applyLimits();
  if (failure !== undefined) throw new Error(`${failure.invariant}: ${failure.message}`);
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

async function report(check: Check, run: () => Promise<unknown>): Promise<void> {
  const startMs = cpuMs();
  const attempt = () => run().then(() => undefined, (cause) => `${cause}`.slice(0, 300));
  let failure = await attempt();
  // A test that waits in real time can fail once on a loaded machine.
  if (failure !== undefined && "file" in check) failure = await attempt();
  const infected = [...new Set($mutation.takeInfected()).union(loaded)];
  print(JSON.stringify({ check, cpuMs: Math.round(cpuMs() - startMs), infected, failure }));
  if (failure !== undefined && order.mutant !== undefined) Deno.exit();
}

for (const check of order.checks) {
  if ("theme" in check) await report(check, () => runSeed(check.theme, check.seed));
  else {
    for (const definition of await loadTests(check.file)) {
      const { name } = definition;
      if ((check.name ?? name) !== name) continue;
      await report({ file: check.file, name }, () => runDefinition(definition));
    }
  }
}
Deno.exit();
