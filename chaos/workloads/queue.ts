// The `queue` workload: clients push and take jobs, using Redis lists and streams with consumer
// groups. A job is delivered at most once, and an acknowledged push is never lost. A job that was
// taken but not delivered must be explained by an indeterminate take.

import { pick } from "../base/random.ts";
import type { Random } from "../types.ts";
import { getRequest, postRequest, requestCall } from "./kv_calls.ts";
import type {
  Call,
  Conclusion,
  RecordedCall,
  RecordedRun,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
  WorkloadSettings,
} from "./types.ts";

/** Padding that makes a few waiting jobs exceed the size of an inline collection. */
const PADDING = "x".repeat(500);
const PUSHES = 0.55;
const LAST_ATTEMPTS_MAX = 50;

interface Input {
  readonly queue: string;
  readonly job?: string;
}

function inputOf({ input }: RecordedCall): Input {
  return input as unknown as Input;
}

function pathOf(queue: string, action: string): string {
  return `/key/${encodeURIComponent(queue)}/${action}`;
}

function pushing(queue: string, job: string): Call {
  const request = postRequest(pathOf(queue, "push"), { job: job + PADDING });
  return requestCall("push", { f: "push", queue, job }, request, () => null);
}

/** Builds a take. Its output is the job, or null if the queue is empty. */
function taking(queue: string): Call {
  const request = postRequest(pathOf(queue, "take"), {});
  return requestCall("take", { f: "take", queue }, request, ({ body: { job } }) => {
    return typeof job === "string" ? withoutPadding(job) : null;
  });
}

/** Builds a final read. Its output lists the waiting and the taken jobs. */
function finalRead(queue: string): Call {
  return requestCall(
    "look",
    { f: "look", queue },
    getRequest(pathOf(queue, "jobs")),
    ({ body }) => {
      const [waiting, taken] = [body.waiting, body.taken].map((jobs) =>
        (jobs as string[]).map(withoutPadding)
      );
      return { waiting: waiting!, taken: taken! };
    },
    LAST_ATTEMPTS_MAX,
  );
}

function withoutPadding(job: string): string {
  return job.slice(0, -PADDING.length);
}

class QueueRun implements WorkloadRun {
  readonly #queues: readonly string[];
  readonly #random: Random;
  #pushed = 0;

  constructor({ keys, random }: WorkloadSettings) {
    this.#queues = Array.from({ length: keys }, (_, i) => `${i % 2 === 0 ? "list" : "stream"}${i}`);
    this.#random = random;
  }

  next(): Call {
    const queue = pick(this.#random, this.#queues);
    return this.#random() < PUSHES ? pushing(queue, `job${this.#pushed++}`) : taking(queue);
  }

  after(): readonly Call[] {
    return this.#queues.map((queue) => finalRead(queue));
  }

  finalWrites(): readonly Call[] {
    return this.#queues.map((queue) => pushing(queue, "last"));
  }

  conclude({ calls }: RecordedRun): Conclusion {
    const given = calls.filter(({ kind, outcome }) =>
      kind === "take" && outcome?.type === "ok" && outcome.output !== null
    );
    return {
      violations: this.#queues.flatMap((queue) => checkQueue(calls, queue)),
      holds: "no job was lost or delivered twice",
      figures: [{ label: "jobs", value: given.length.toLocaleString("en"), note: "delivered" }],
    };
  }
}

/** Checks one queue for duplicated and lost jobs, using its final read. */
export function checkQueue(calls: readonly RecordedCall[], queue: string): Violation[] {
  const own = calls.filter((call) => inputOf(call).queue === queue);
  const last = own.findLast(({ kind, outcome }) => kind === "look" && outcome?.type === "ok");
  const violations: Violation[] = [];
  const givenBy = new Map<string, number>();
  for (const { kind, outcome, call } of own) {
    if (kind !== "take" || outcome?.type !== "ok" || typeof outcome.output !== "string") continue;
    const job = outcome.output;
    const before = givenBy.get(job);
    givenBy.set(job, call);
    if (before === undefined) continue;
    violations.push({
      anomaly: "duplicated delivery",
      message: `${queue}: ${job} was delivered twice`,
      calls: [before, call],
    });
  }
  if (last?.outcome?.type !== "ok") return violations;
  const { waiting, taken } = last.outcome.output as unknown as {
    readonly waiting: readonly string[];
    readonly taken: readonly string[];
  };
  const known = new Set([...waiting, ...taken]);
  if (known.size < waiting.length + taken.length) {
    violations.push({
      anomaly: "duplicated write",
      message: `${queue} contains a job twice`,
      calls: [last.call],
    });
  }
  for (const call of own) {
    const { job } = inputOf(call);
    if (job === undefined || call.outcome?.type !== "ok" || known.has(job)) continue;
    violations.push({
      anomaly: "lost write",
      message: `${queue}: ${job} is lost`,
      calls: [call.call, last.call],
    });
  }
  for (const job of waiting) {
    const call = givenBy.get(job);
    if (call === undefined) continue;
    violations.push({
      anomaly: "duplicated delivery",
      message: `${queue}: ${job} was delivered but is waiting again`,
      calls: [call, last.call],
    });
  }
  const unanswered =
    own.filter(({ kind, outcome }) =>
      kind === "take" && (outcome === undefined || outcome.type === "info")
    ).length;
  const toNobody = taken.filter((job) => !givenBy.has(job));
  if (toNobody.length > unanswered) {
    const message = `${queue}: ${toNobody.length} jobs were taken but never delivered, and only ` +
      `${unanswered} takes were indeterminate`;
    violations.push({ anomaly: "lost write", message, calls: [last.call] });
  }
  return violations;
}

export const queueWorkload: WorkloadDefinition = {
  name: "queue",
  summary: "job queues on lists and streams",
  needs: ["queues"],
  kinds: ["push", "take"],
  start: (settings) => new QueueRun(settings),
};
