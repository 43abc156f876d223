// `deno task bench`: lists the benchmark tasks of `deno.json` with their descriptions.

import config from "../../deno.json" with { type: "json" };
import { printTable } from "./support/report.ts";

printTable(
  Object.entries(config.tasks).flatMap(([name, task]) =>
    name.startsWith("bench:") && typeof task !== "string"
      ? [{ task: `deno task ${name}`, measures: task.description }]
      : []
  ),
);
