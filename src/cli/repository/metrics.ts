// Serves the metrics of `kv backup --metrics` in the Prometheus text format.

import { usage } from "../exit.ts";
import { osErrorMessage } from "../io.ts";

/** The help text of each metric. Counters end with `_total`. */
export const BACKUP_METRICS = {
  pontoon_backup_last_restorable_timestamp_seconds:
    "Last restorable time that this process has stored, or 0.",
  pontoon_backup_spool_bytes: "Recorded bytes that wait for their upload.",
  pontoon_backup_generations_total: "Generations that have become restorable.",
  pontoon_backup_generation_failures_total: "Generations that have ended with an error.",
  pontoon_backup_gaps_total: "Periods between restorable times that cannot be restored.",
  pontoon_backup_request_failures_total:
    "Failed requests to the repository, including retried ones.",
  pontoon_backup_retention_failures_total: "Failed attempts to delete expired generations.",
  pontoon_backup_damaged_keys: "Keys that the current generation lacks because of --skip-damaged.",
} as const;

export type MetricValues = Readonly<Record<keyof typeof BACKUP_METRICS, number>>;

function render(repository: string, values: MetricValues): string {
  const label = repository.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
  return Object.entries(BACKUP_METRICS).map(([name, help]) =>
    `# HELP ${name} ${help}\n# TYPE ${name} ${name.endsWith("_total") ? "counter" : "gauge"}\n` +
    `${name}{repository="${label}"} ${values[name as keyof MetricValues]}\n`
  ).join("");
}

/** Serves `GET /metrics` at HOST:PORT until it is disposed of. Throws `Exit`. */
export function serveMetrics(
  address: string,
  repository: string,
  read: () => MetricValues,
): AsyncDisposable {
  const [, hostname, port] = /^\[?(.+?)\]?:(\d{1,5})$/.exec(address) ?? [];
  if (port === undefined) throw usage(`Invalid --metrics ${address}: expected HOST:PORT`);
  const headers = { "content-type": "text/plain; version=0.0.4; charset=utf-8" };
  try {
    return Deno.serve(
      { hostname, port: Number(port), onListen: () => {} },
      ({ url }) =>
        URL.parse(url)?.pathname === "/metrics"
          ? new Response(render(repository, read()), { headers })
          : new Response("The metrics are at /metrics\n", { status: 404 }),
    );
  } catch (error) {
    throw usage(`Cannot serve the metrics at ${address}: ${osErrorMessage(error)}`);
  }
}
