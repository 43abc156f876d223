// Enforces determinism by replacing the global time, timer, network and randomness APIs with
// functions that throw. Code that bypassed the platform ports would make a run depend on more than
// its seed.

/** Error thrown when simulated code uses a banned global. */
export class AmbientAccess extends Error {
  override name = "AmbientAccess";
}

type Members = Record<string, unknown>;
type Callback = (...args: unknown[]) => void;

/** The callbacks of real timers that have fired during the current ban, if there is one. */
let postponed: (() => void)[] | undefined;

// Test files share a process, so a timer that an earlier test has left behind can fire during a
// simulation. Its callback would meet the ban, and fail a test that has nothing to do with it.
for (const name of ["setTimeout", "setInterval"]) {
  const globals = globalThis as unknown as Members;
  const set = globals[name] as (callback: Callback, ...rest: unknown[]) => unknown;
  globals[name] = Object.assign((callback: Callback, ...rest: unknown[]) =>
    set((...args) => {
      if (postponed === undefined) callback(...args);
      else if (name === "setTimeout") postponed.push(() => callback(...args));
    }, ...rest), set);
}

function banned(name: string): (...args: unknown[]) => never {
  return () => {
    throw new AmbientAccess(
      `Cannot use ${name} during a simulation: use the platform port instead`,
    );
  };
}

/**
 * Replaces the nondeterministic globals and returns a function that restores them.
 *
 * @param simulated deterministic replacements by name, such as `performance.now`, for code like the
 *   SDK that has no platform ports
 */
export function banAmbient(simulated: Readonly<Record<string, unknown>> = {}): () => void {
  const outer = postponed;
  const held = postponed ??= [];
  const undo: (() => void)[] = [() => {
    postponed = outer;
    if (outer === undefined) { for (const callback of held) setTimeout(callback); }
  }];
  const replace = (target: object, owner: string, name: string, value?: unknown) => {
    const members = target as Members;
    const own = Object.getOwnPropertyDescriptor(target, name);
    const label = owner === "" ? name : `${owner}.${name}`;
    Object.defineProperty(members, name, {
      value: value ?? simulated[label] ?? banned(label),
      configurable: true,
      writable: true,
    });
    undo.push(() => {
      if (own === undefined) delete members[name];
      else Object.defineProperty(members, name, own);
    });
  };
  const RealDate = Date;
  const BannedDate = function (this: unknown, ...args: unknown[]) {
    // `new Date(args)` is deterministic. `new Date()` and `Date()` read the real clock.
    if (new.target === undefined || args.length === 0) return banned("Date")();
    return Reflect.construct(RealDate, args, RealDate);
  };
  Object.assign(BannedDate, {
    now: simulated["Date.now"] ?? banned("Date.now"),
    UTC: RealDate.UTC,
    parse: RealDate.parse,
  });
  BannedDate.prototype = RealDate.prototype;
  replace(globalThis, "", "Date", BannedDate);
  for (const name of ["setTimeout", "setInterval", "setImmediate", "fetch"]) {
    replace(globalThis, "", name);
  }
  for (const name of ["clearTimeout", "clearInterval"]) {
    if (name in simulated) replace(globalThis, "", name);
  }
  for (const label of Object.keys(simulated)) {
    if (label.startsWith("Deno.")) replace(Deno, "Deno", label.slice("Deno.".length));
  }
  if ("AbortSignal.timeout" in simulated) replace(AbortSignal, "AbortSignal", "timeout");
  if ("Blob" in simulated) replace(globalThis, "", "Blob");
  for (const name of ["env", "getBuiltinModule"]) {
    if (`process.${name}` in simulated) replace(process, "process", name);
  }
  replace(Math, "Math", "random");
  replace(performance, "performance", "now");
  for (const name of ["getRandomValues", "randomUUID"]) replace(crypto, "crypto", name);
  replace(
    crypto,
    "crypto",
    "subtle",
    simulated["crypto.subtle"] ??
      new Proxy({}, { get: (_, name) => banned(`crypto.subtle.${String(name)}`) }),
  );
  return () => undo.reverse().forEach((restore) => restore());
}
