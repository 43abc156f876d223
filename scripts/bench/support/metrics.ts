// Reads the Prometheus metrics of running nodes.

/** Adds up a counter over the nodes. It is 0 for nodes that lack the counter. */
export async function sumMetric(urls: readonly string[], name: string): Promise<number> {
  const pages = await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  return pages.flatMap((page) => page.split("\n")).filter((line) => line.startsWith(name))
    .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}
