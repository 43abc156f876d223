// Measures job queues on the default cluster, against Redis with `appendfsync always`. The libraries
// have their default settings, except for the concurrency of BullMQ's worker. Each queue keeps a
// backlog, and BullMQ's queues start with a full event history.
//
//   deno task bench jobs [--only bullmq,tagged,enqueue,sidekiq,rq] [--backlogs N,…] [--nodes N]
//     [--leaders spread,gathered] [--concurrency N,…] [--against CHECKOUT]
//     [--rounds N] [--seconds N] [--warm-up N] [--jobs N]
//
// `tagged` is BullMQ with a hash tag, with the producer on the worker's node and on another.
// `enqueue` is one client that sends Sidekiq's transaction, and removes a job in it.

import { Redis } from "ioredis";
import { createBullMqLoad } from "./jobs/bullmq_load.ts";
import { createWorkerLoad, WORKER_PROGRAMS } from "./jobs/worker_programs.ts";
import { type Client, type ExternalLoad, TEXT } from "./runner/clients.ts";
import { runComparison } from "./runner/runner.ts";
import { redis, versions } from "./runner/systems.ts";
import { exitWithUsage, readFlags } from "./support/flags.ts";
import { closedLoop } from "./support/measure.ts";
import { hasPrograms, needPrograms } from "./support/programs.ts";
import { writeJson } from "./support/report.ts";

const flags = readFlags({
  "only": "",
  "backlogs": [100, 5000, 100_000],
  "nodes": 3,
  "leaders": "",
  "concurrency": [10],
  "against": "",
  "rounds": 5,
  "seconds": 2,
  "warm-up": 6,
  // A round of BullMQ also ends after this many jobs.
  "jobs": 1_000_000,
});
const { backlogs, nodes, leaders, against, rounds, seconds, jobs: jobsMax } = flags;

function createEnqueueLoad(port: number, backlog: number): ExternalLoad {
  const key = `queue:list${backlog}`;
  return {
    async run(_, seconds) {
      const client = new Redis(port, "127.0.0.1");
      try {
        for (let left = backlog - await client.llen(key); left > 0; left -= 1000) {
          await client.lpush(key, ...Array(Math.min(left, 1000)).fill(TEXT));
        }
        const enqueue = () => client.multi().sadd("queues", key).lpush(key, TEXT).rpop(key).exec();
        return await closedLoop(1, seconds, enqueue);
      } finally {
        client.disconnect();
      }
    },
  };
}

function forEachBacklog(name: string, create: (backlog: number) => ExternalLoad): Client {
  return Object.fromEntries(backlogs.map((backlog) => [`${name}-${backlog}`, create(backlog)]));
}

/** Returns the groups of workloads for a system. Those of a group are divided by its first. */
function createGroups([port, otherPort = port]: readonly number[]): Record<string, Client> {
  const bullMq = { workerPort: port, producerPort: port, backlog: backlogs[0], jobsMax };
  const tagged = { ...bullMq, prefix: "{jobs}" };
  return {
    bullmq: forEachBacklog(
      "bullmq",
      (backlog) => createBullMqLoad({ ...bullMq, name: `backlog${backlog}`, backlog }),
    ),
    tagged: {
      "tagged": createBullMqLoad({ ...tagged, name: "near" }),
      "tagged-two-nodes": createBullMqLoad({ ...tagged, name: "far", producerPort: otherPort }),
    },
    enqueue: forEachBacklog("enqueue", (backlog) => createEnqueueLoad(port, backlog)),
    sidekiq: forEachBacklog("sidekiq", (backlog) => createWorkerLoad("sidekiq", port, backlog)),
    rq: forEachBacklog("rq", (backlog) => createWorkerLoad("rq", port, backlog)),
  };
}

function isInstalled(group: string): boolean {
  const [, program] = Object.entries(WORKER_PROGRAMS).find(([name]) => name === group) ?? [];
  if (program === undefined || hasPrograms(program.work[0])) return true;
  console.log(`skipped: needs ${group} (apt-get install ${program.package})`);
  return false;
}

needPrograms("redis", "redis-server", "redis-cli");
const groups = createGroups([0]);
const selected = flags.only?.split(",") ?? Object.keys(groups);
if (!selected.every((name) => name in groups)) exitWithUsage(`--only takes ${Object.keys(groups)}`);
const createClient = (ports: readonly number[]): Client =>
  Object.assign({}, ...Object.values(createGroups(ports)));
const rows = await runComparison({
  systems: [
    ...versions(against, {
      nodes,
      partitions: 8,
      leaders,
      redis: true,
      keyCount: 0,
      clients: [],
      connect: (all) => ({ library: createClient(all.map(({ redis }) => redis.plain)) }),
    }),
    redis("always", (port) => ({ library: createClient([port]) })),
  ],
  baselines: ["Redis", "other"],
  workloads: selected.filter(isInstalled).map((name) => Object.keys(groups[name])),
  inFlight: flags.concurrency,
  warmUpSeconds: flags["warm-up"],
  rounds,
  seconds,
});
writeJson("jobs", rows);
