// Mutual exclusion between the runners on one machine. A port or subnet is free until a node uses it,
// so two runs could both choose it, and their clients would then read each other's values.
//
// A claim is an abstract Unix socket, which the kernel releases when its process exits.

/** Claims `name` in this network namespace, unless it is taken. Outside Linux, it always succeeds. */
export function tryClaim(name: string): { close(): void } | undefined {
  try {
    return Deno.listen({ transport: "unix", path: `\0pontoon-chaos-${name}` });
  } catch (cause) {
    return cause instanceof Deno.errors.AddrInUse ? undefined : { close() {} };
  }
}
