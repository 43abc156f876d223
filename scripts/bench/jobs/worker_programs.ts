// Loads a Redis port with the worker program of Sidekiq or RQ, at its default settings. Every job
// enqueues another, so the backlog keeps its length.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { findProgram } from "../../support/find_program.ts";
import type { ExternalLoad } from "../runner/clients.ts";
import type { Loop } from "../support/measure.ts";

const FOLDER = fileURLToPath(new URL(".", import.meta.url));

type Words = readonly [program: string, ...args: string[]];

/** For each library, its Debian package, the script that fills a queue, and its worker. */
export const WORKER_PROGRAMS = {
  sidekiq: {
    package: "ruby-sidekiq",
    fill: "sidekiq_job.rb",
    work: ["sidekiq", "-r", "./sidekiq_job.rb", "-q"],
  },
  rq: { package: "python3-rq", fill: "rq_job.py", work: ["rq", "worker"] },
} as const;

/** Returns the interpreter of a script. Another one on the path may lack its library. */
function findInterpreter(program: string): Words {
  const [shebang] = Deno.readTextFileSync(findProgram(program)!).split("\n");
  const [interpreter, ...args] = shebang.slice("#!".length).trim().split(/\s+/);
  return [interpreter, ...args];
}

function start([program, ...args]: Words, port: number) {
  const url = `redis://127.0.0.1:${port}`;
  const env = {
    ...Deno.env.toObject(),
    REDIS_URL: url,
    RQ_REDIS_URL: url,
    PYTHONDONTWRITEBYTECODE: "1",
  };
  return spawn(program, args, { cwd: FOLDER, env, stdio: ["ignore", "pipe", "pipe"] });
}

/** Runs a worker, and counts its jobs from the first one on, which leaves out its start. */
async function work(words: Words, port: number, seconds: number): Promise<Loop> {
  const worker = start(words, port);
  const closed = once(worker, "close");
  let errors = "";
  worker.stderr.on("data", (text) => errors = `${errors}${text}`.slice(-2000));
  let [count, firstMs, perSecond] = [0, 0, 0];
  for await (const line of createInterface({ input: worker.stdout })) {
    if (line !== "done") continue;
    if (count++ === 0) firstMs = performance.now();
    const tookMs = performance.now() - firstMs;
    if (perSecond > 0 || tookMs < 1000 * seconds) continue;
    perSecond = 1000 * (count - 1) / tookMs;
    worker.kill("SIGTERM");
  }
  await closed;
  if (perSecond === 0) throw new Error(`${words[0]} has ended early: ${errors}`);
  return { count, perSecond };
}

export function createWorkerLoad(
  library: keyof typeof WORKER_PROGRAMS,
  port: number,
  backlog: number,
): ExternalLoad {
  const commands = WORKER_PROGRAMS[library];
  const queue = `backlog${backlog}`;
  let isFilled = false;
  return {
    async run(_, seconds) {
      if (!isFilled) {
        const filler = start([
          ...findInterpreter(commands.work[0]),
          commands.fill,
          queue,
          `${backlog}`,
        ], port);
        filler.stdout.resume();
        let errors = "";
        filler.stderr.on("data", (text) => errors = `${errors}${text}`.slice(-2000));
        const [code] = await once(filler, "close");
        if (code !== 0) throw new Error(`Cannot fill a queue of ${library}: ${errors}`);
        isFilled = true;
      }
      return await work([...commands.work, queue], port, seconds);
    },
  };
}
