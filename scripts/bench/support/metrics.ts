// Reads the Prometheus metrics of running nodes, Pontoon's or etcd's.

/** A node's metrics by name, without the prefix `pontoon_`. The series of one name are added up. */
export type Metrics = Readonly<Record<string, number>>;

/** A node's HTTP address, as `host:port`. */
interface Source {
  readonly http: string;
}

export async function fetchMetrics({ http }: Source, signal?: AbortSignal): Promise<Metrics> {
  const text = await (await fetch(`http://${http}/metrics`, { signal })).text();
  const metrics: Record<string, number> = {};
  for (const [, name, value] of text.matchAll(/^(?:pontoon_)?(\w+)(?:{.*})? (\S+)$/gm)) {
    metrics[name] = (metrics[name] ?? 0) + Number(value);
  }
  return metrics;
}

/** Adds up a counter over the nodes. It is 0 for nodes that lack the counter. */
export async function sumMetric(nodes: readonly Source[], name: string): Promise<number> {
  const all = await Promise.all(nodes.map((node) => fetchMetrics(node)));
  return all.reduce((sum, metrics) => sum + (metrics[name] ?? 0), 0);
}
