// A registry of gauges, for finding leaks (invariant: gauges-return-to-idle). A gauge measures a
// bounded resource that work takes and must give back, such as a queue or a count of requests in
// flight. It reads 0 on a node that has no clients and no work. A cache is not a gauge.
//
// A node's clock identifies its registry, because all components of the node share that clock. A
// registry exists only if a reader has opened it, so other nodes retain nothing for their gauges.

/** Functions that measure resources, by the resource's name. */
export type Gauges = Readonly<Record<string, () => number>>;

const REGISTRIES = new WeakMap<object, Gauges[]>();

/** Registers a component's gauges. They must also return to 0 after the component has stopped. */
export function registerGauges(clock: object, gauges: Gauges): void {
  REGISTRIES.get(clock)?.push(gauges);
}

/** Opens the registry of the node that is about to start with `clock`. */
export function openGauges(clock: object): void {
  REGISTRIES.set(clock, []);
}

/** Returns each resource's distance from 0, summed over the components that hold it. */
export function readGauges(clock: object): Map<string, number> {
  const readings = new Map<string, number>();
  for (const [name, measure] of (REGISTRIES.get(clock) ?? []).flatMap(Object.entries)) {
    readings.set(name, (readings.get(name) ?? 0) + Math.abs(measure()));
  }
  return readings;
}

/** Returns the sum of `measure` over the parts of a resource. */
export function sumGauges<T>(parts: Iterable<T>, measure: (part: T) => number): number {
  return [...parts].reduce((sum, part) => sum + Math.abs(measure(part)), 0);
}
