// Formats numbers for messages and reports, and computes quantiles.

/** Formats a rounded number with thousands separators: "12,345". */
export function number(value: number): string {
  return Math.round(value).toLocaleString("en");
}

export function counted(count: number, one: string, many = `${one}s`): string {
  return `${number(count)} ${count === 1 ? one : many}`;
}

export function seconds(durationMs: number): string {
  return `${(durationMs / 1000).toFixed(durationMs < 9950 ? 1 : 0)} s`;
}

/** Returns the value below which `share` of `sorted` lies, or NaN if it is empty. */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? NaN;
}

/** Formats a duration coarsely: "45 s", "12 min" or "2 h 5 min". */
export function formatDuration(durationMs: number): string {
  const minutes = Math.round(durationMs / 60_000);
  if (durationMs < 99_500) return `${Math.round(durationMs / 1000)} s`;
  return minutes < 100 ? `${minutes} min` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}
