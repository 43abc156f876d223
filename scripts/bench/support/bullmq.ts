// BullMQ, with the types of the part that the benchmarks use. It is imported at run time, so run
// such a benchmark with `--no-lock`. In the lock file, its native addon would make Deno print a
// warning to every user who starts a node.

// BullMQ loads its Redis client, but leaves the installation to the application.
import "ioredis";

interface Job {
  readonly id: string | undefined;
  getState(): Promise<string>;
}

interface Connected {
  on(event: "error", listener: (error: Error) => void): this;
  on(event: "completed", listener: () => void): this;
  waitUntilReady(): Promise<unknown>;
  close(force?: boolean): Promise<void>;
}

interface JobQueue extends Connected {
  add(name: string, data: unknown): Promise<Job>;
  addBulk(jobs: readonly { readonly name: string; readonly data: unknown }[]): Promise<Job[]>;
  getJob(id: string): Promise<Job | undefined>;
}

interface BullMq {
  readonly Queue: new (name: string, options: object) => JobQueue;
  readonly Worker: new (
    name: string,
    process: (job: Job) => Promise<void>,
    options: object,
  ) => Connected & { run(): Promise<void> };
}

const PACKAGE = "npm:bullmq@6.9.14";
export const { Queue, Worker }: BullMq = await import(PACKAGE);
