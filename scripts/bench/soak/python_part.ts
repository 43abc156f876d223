// The part of the application that uses redis-py. A Python process serves its arrivals.

import { spawn, spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Part, PartContext } from "./part.ts";

const SCRIPT = fileURLToPath(new URL("python_part.py", import.meta.url));

/** Returns a Python that has redis-py. Only the system's Python finds the packages of apt. */
export function findPython(): string | undefined {
  return ["python3", "/usr/bin/python3"].find((python) =>
    spawnSync(python, ["-c", "import redis"]).status === 0
  );
}

export function startPython(python: string, { entrance, resources }: PartContext): Part {
  const child = spawn(python, [SCRIPT, `${entrance.redis}`], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  resources.defer(() => void child.kill("SIGKILL"));
  // If the process ends, the arrivals time out.
  child.stdin.on("error", () => {});
  const waiting = new Map<number, (error: string | null) => void>();
  createInterface(child.stdout).on("line", (line) => {
    const [number, error] = JSON.parse(line);
    waiting.get(number)?.(error);
    waiting.delete(number);
  });
  let sent = 0;
  return {
    name: "redis-py",
    weight: 1,
    serve: () =>
      new Promise<void>((resolve, reject) => {
        waiting.set(++sent, (error) => error === null ? resolve() : reject(new Error(error)));
        child.stdin.write(`${sent}\n`);
      }),
  };
}
