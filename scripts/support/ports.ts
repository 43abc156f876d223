// Finds free ports for processes that are about to start.

/** Returns loopback ports in ascending order. They were free when checked, but are not reserved. */
export function freePorts(count: number): number[] {
  const listeners = Array.from(
    { length: count },
    () => Deno.listen({ hostname: "127.0.0.1", port: 0 }),
  );
  const ports = listeners.map((listener) => (listener.addr as Deno.NetAddr).port);
  for (const listener of listeners) listener.close();
  return ports.sort((a, b) => a - b);
}
