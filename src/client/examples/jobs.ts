// Example: a job queue on Deno with any number of workers. One elected worker also produces the
// jobs.
//
//   deno run --allow-net src/client/examples/jobs.ts http://127.0.0.1:7001   (in several terminals)

import { connect } from "../mod.ts";

interface Job {
  readonly number: number;
}

await using kv = await connect(Deno.args.length > 0 ? Deno.args : "http://127.0.0.1:7001");
const queue = kv.queue<Job>("jobs", { visibilityMs: 10_000 });
const name = crypto.randomUUID().slice(0, 8);

async function makeJobs(): Promise<void> {
  await using leadership = await kv.elect("job-maker", name);
  console.log(`${name} makes the jobs`);
  while (!leadership.signal.aborted) {
    const number = Number(await kv.counter("jobs/made").add());
    await queue.send({ number });
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

async function work(): Promise<void> {
  for await (const job of queue.receive()) {
    // A job is redelivered if its worker dies, so count it only if `done` succeeds.
    if (await job.done()) {
      const finished = await kv.counter("jobs/finished").add();
      console.log(`${name} finished job ${job.value.number}, ${finished} in all`);
    }
  }
}

await Promise.all([makeJobs(), work()]);
