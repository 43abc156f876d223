// Worker pool that runs jobs concurrently and returns their results in job order.

export class WorkerPool<Job, Result> {
  readonly #jobs: Iterator<Job>;
  readonly #idle: ((job: Job) => Promise<Result>)[];
  readonly #openMax: number;
  /**
   * Open jobs in order: the result returned last, followed by those of the jobs started after it.
   */
  readonly #open: Promise<Result>[] = [];
  #paused = false;
  #stopped = false;

  /**
   * Creates a pool that takes the next job whenever a worker is idle and fewer than `openMax` jobs
   * are open. A job stays open until the caller requests the following result, so with an `openMax`
   * of 1 no job runs while the caller processes a result.
   */
  constructor(
    workers: Iterable<(job: Job) => Promise<Result>>,
    jobs: Iterator<Job>,
    openMax: number,
  ) {
    this.#idle = [...workers];
    this.#jobs = jobs;
    this.#openMax = openMax;
  }

  /** Returns the next result, or undefined if no jobs remain. */
  async next(): Promise<Result | undefined> {
    this.#paused = false;
    this.#open.shift();
    this.#begin();
    return await this.#open[0];
  }

  /** Waits for the running jobs, and starts no more until the next call of `next()`. */
  async pause(): Promise<void> {
    this.#paused = true;
    await Promise.allSettled(this.#open);
  }

  /** Stops starting new jobs. */
  stop(): void {
    this.#stopped = true;
  }

  #begin(): void {
    if (this.#paused || this.#stopped) return;
    while (this.#idle.length > 0 && this.#open.length < this.#openMax) {
      const { done, value: job } = this.#jobs.next();
      if (done) return;
      const worker = this.#idle.pop()!;
      const result = worker(job);
      this.#open.push(result);
      const onEnd = () => {
        this.#idle.push(worker);
        this.#begin();
      };
      result.then(onEnd, onEnd);
    }
  }
}
