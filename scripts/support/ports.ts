// Finds free ports for processes that are about to start, and parses addresses.

const RECENT_PORTS_MAX = 256;
/** The ports that were returned last. Their processes may not be listening yet. */
let recentPorts: readonly number[] = [];

/** Returns loopback ports in ascending order. They were free when checked, but are not reserved. */
export function freePorts(count: number): number[] {
  const listeners: Deno.Listener[] = [];
  const ports: number[] = [];
  while (ports.length < count) {
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    listeners.push(listener);
    if (!recentPorts.includes(listener.addr.port)) ports.push(listener.addr.port);
  }
  for (const listener of listeners) listener.close();
  recentPorts = [...recentPorts, ...ports].slice(-RECENT_PORTS_MAX);
  return ports.sort((a, b) => a - b);
}

/** Splits HOST:PORT. */
export function split(address: string): { readonly host: string; readonly port: number } {
  const colon = address.lastIndexOf(":");
  return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
}
