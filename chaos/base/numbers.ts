// Formats numbers for messages and reports, and computes quantiles.

/** Formats a rounded number with thousands separators: "12,345". */
export function number(value: number): string {
  return Math.round(value).toLocaleString("en");
}

export function counted(count: number, one: string, many = `${one}s`): string {
  return `${number(count)} ${count === 1 ? one : many}`;
}

/**
 * Returns the value below which `share` of `sorted` lies, or NaN if it is empty. Reports embed this
 * function's source, so it must not refer to anything outside itself.
 */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? NaN;
}

/** Formats a duration: "0.4 ms", "250 ms", "1.5 s", "45 s", "12 min" or "2 h 5 min". */
export function formatDuration(durationMs: number): string {
  if (durationMs === 0) return "0 s";
  if (durationMs < 9.95) return `${durationMs.toFixed(1)} ms`;
  if (durationMs < 999.5) return `${Math.round(durationMs)} ms`;
  if (durationMs < 99_500) return `${(durationMs / 1000).toFixed(durationMs < 9950 ? 1 : 0)} s`;
  const minutes = Math.round(durationMs / 60_000);
  return minutes < 100 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** Formats a time on a run's clock, precisely enough to find it in the history: "8.965 s". */
export function formatInstant(atMs: number): string {
  return `${(atMs / 1000).toFixed(3)} s`;
}
