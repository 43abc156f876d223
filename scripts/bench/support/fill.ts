// Loads records into a cluster before a measurement.

/** A `put` operation of `POST /batch`. */
export interface Put {
  readonly key: string;
  readonly value: string;
  /** TTL in seconds. */
  readonly ttl?: number;
}

/** Writes all records, retrying those that fail with status 429 or 5xx. */
export async function putAll(http: string, puts: readonly Put[]): Promise<void> {
  for (let left = puts; left.length > 0;) {
    const response = await fetch(`http://${http}/batch`, {
      method: "POST",
      headers: { "content-type": "application/json", "pontoon-timeout-ms": "30000" },
      body: JSON.stringify({ operations: left.map((put) => ({ op: "put", ...put })) }),
    });
    if (!response.ok) {
      throw new Error(`Cannot load records: ${response.status} ${await response.text()}`);
    }
    const { results }: { results: { status: number }[] } = await response.json();
    const wrong = results.find(({ status }) => status >= 400 && status < 429);
    if (wrong !== undefined) throw new Error(`Cannot load records: ${JSON.stringify(wrong)}`);
    left = left.filter((_, i) => results[i].status > 299);
  }
}

/** Writes `count` records in batches of `size`. */
export async function fill(
  http: string,
  count: number,
  putOf: (i: number) => Put,
  size = 500,
): Promise<void> {
  for (let first = 0; first < count; first += size) {
    const length = Math.min(size, count - first);
    await putAll(http, Array.from({ length }, (_, i) => putOf(first + i)));
  }
}
