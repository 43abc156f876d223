// Waits on the runtime's own timers.

export function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

/** Waits until `work` settles, but for at most `limitMs`. */
export function waitAtMost(work: Promise<unknown>, limitMs: number): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, limitMs);
    const finish = () => resolve(clearTimeout(timer));
    work.then(finish, finish);
  });
}
