// Reloads files when they change, by polling, so that tokens and certificates can be rotated
// without a restart. Invalid content is reported once, and the last valid content stays in effect.
// It is tried again at each poll, because a certificate can become valid without a change.

import { decodeText } from "../../base/text_encoding.ts";

interface WatchedFile<T> {
  /** Most recent valid content. */
  readonly current: T;
  /** Whether the files have content that is not in effect, because it is invalid. */
  readonly isRejected: boolean;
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
  parse: (texts: readonly string[], previous: T | undefined) => T,
  onUnusable: (paths: readonly string[], reason: string) => void,
): WatchedFile<T> {
  const readTexts = () => paths.map((path) => decodeText(Deno.readFileSync(path)));
  return watchPaths<T>(paths, (previous) => parse(readTexts(), previous), onUnusable);
}

/** Works like {@linkcode watchFiles}, but leaves the reading of the files to `read`. */
export function watchPaths<T>(
  paths: readonly string[],
  read: (previous: T | undefined) => T,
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
  const callbacks: ((value: T) => void)[] = [];
  let seen = stamp();
  let current = read(undefined);
  let isRejected = false;
  const timer = setInterval(() => {
    const now = stamp();
    const hasChanged = now !== seen;
    if (!hasChanged && !isRejected) return;
    seen = now;
    try {
      current = read(current);
      isRejected = false;
    } catch (cause) {
      isRejected = true;
      if (hasChanged) onUnusable(paths, cause instanceof Error ? cause.message : String(cause));
      return;
    }
    for (const callback of callbacks) callback(current);
  }, POLL_INTERVAL_MS);
  Deno.unrefTimer(timer);
  return {
    get current() {
      return current;
    },
    get isRejected() {
      return isRejected;
    },
    onChange: (callback) => void callbacks.push(callback),
  };
}
