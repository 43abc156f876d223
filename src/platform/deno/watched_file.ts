// Reloads files when they change, by polling, so that tokens and certificates can be rotated
// without a restart. Invalid content is reported once, and the last valid content stays in effect.

import { decodeText } from "../../base/text_encoding.ts";

interface WatchedFile<T> {
  /** Most recent valid content. */
  readonly current: T;
  /** Registers a callback for each valid change. */
  onChange(callback: (value: T) => void): void;
}

const POLL_INTERVAL_MS = 1000;

/**
 * Reads and parses `paths` now and after every change. An error in the first read is thrown. Later
 * errors are passed to `onUnusable`.
 */
export function watchFiles<T>(
  paths: readonly string[],
  parse: (texts: readonly string[]) => T,
  onUnusable: (paths: readonly string[], reason: string) => void,
): WatchedFile<T> {
  const stamp = () =>
    paths.map((path) => {
      try {
        const { mtime, size, ino } = Deno.statSync(path);
        return `${mtime?.getTime()} ${size} ${ino}`;
      } catch {
        return "gone";
      }
    }).join("|");
  const read = () => parse(paths.map((path) => decodeText(Deno.readFileSync(path))));
  const callbacks: ((value: T) => void)[] = [];
  let seen = stamp();
  let current = read();
  const timer = setInterval(() => {
    const now = stamp();
    if (now === seen) return;
    seen = now;
    try {
      current = read();
    } catch (cause) {
      onUnusable(paths, cause instanceof Error ? cause.message : String(cause));
      return;
    }
    for (const callback of callbacks) callback(current);
  }, POLL_INTERVAL_MS);
  Deno.unrefTimer(timer);
  return {
    get current() {
      return current;
    },
    onChange: (callback) => void callbacks.push(callback),
  };
}
