// Executes a simulation with the nondeterministic globals replaced, and turns whatever it throws
// into a failure.

import { banAmbient } from "./world/ambient.ts";
import { drainMicrotasks } from "./world/clock.ts";
import { Violation } from "./checks/invariants.ts";
import { preloadNode } from "./world/preload.ts";
import { ProcessEnded } from "./world/sim_node.ts";

export interface Failure {
  readonly invariant: string;
  readonly message: string;
}

export interface Simulation {
  execute(): Promise<void>;
  /** Makes the run fail after the current event. */
  fail(invariant: string, message: string): void;
}

function describe(cause: unknown): string {
  if (cause instanceof SuppressedError) {
    return `${describe(cause.suppressed)}\nand during the disposal: ${describe(cause.error)}`;
  }
  return cause instanceof Error ? cause.stack ?? cause.message : String(cause);
}

/** Returns the failure of `simulation`, if any. `globals` is the argument of `banAmbient`. */
export async function executeGuarded(
  simulation: Simulation,
  globals?: Readonly<Record<string, unknown>>,
): Promise<Failure | undefined> {
  await preloadNode();
  const restore = banAmbient(globals);
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    const text = describe(event.reason);
    // Ignore errors raised in a process that is already dead.
    if (event.reason instanceof ProcessEnded || text.includes("this incarnation has ended")) return;
    simulation.fail("no unhandled rejection", text);
  };
  addEventListener("unhandledrejection", onRejection);
  try {
    await simulation.execute();
    await drainMicrotasks();
    return undefined;
  } catch (cause) {
    if (cause instanceof Violation) return { invariant: cause.invariant, message: cause.detail };
    return { invariant: "no exception", message: describe(cause) };
  } finally {
    // Rejections from the last events are reported only in later turns of the real event loop.
    await drainMicrotasks();
    await drainMicrotasks();
    restore();
    removeEventListener("unhandledrejection", onRejection);
  }
}
