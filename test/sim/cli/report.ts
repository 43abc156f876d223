// Writes the report of a run: its schedule, event log, client history and message diagram.

import { renderDiagram } from "../../../chaos/report/diagram.ts";
import { MESSAGE_COLOURS } from "../world/recorder.ts";
import type { RunResult } from "../run.ts";
import type { SimSchedule } from "../schedule.ts";

/** Writes `schedule.json`, `events.txt`, `calls.ndjson` and `messages.svg` to `folder`. */
export function writeReport(folder: string, schedule: SimSchedule, result: RunResult): void {
  Deno.mkdirSync(folder, { recursive: true });
  const write = (name: string, text: string) => Deno.writeTextFileSync(`${folder}/${name}`, text);
  write("schedule.json", JSON.stringify(schedule, null, 2) + "\n");
  const { failure } = result;
  const verdict = failure === undefined
    ? "no property is broken"
    : `${failure.invariant}: ${failure.message}`;
  write("events.txt", `${result.lines.join("\n")}\n\n${verdict}\n`);
  write("calls.ndjson", result.calls.map((call) => JSON.stringify(call)).join("\n") + "\n");
  const { recorder } = result;
  if (recorder !== undefined) {
    const length = schedule.options.nodes + (schedule.options.readReplicas ?? 0);
    const nodes = Array.from({ length }, (_, i) => `n${i}`);
    const title = `seed ${schedule.seed}: ${failure?.invariant ?? "no property is broken"}`;
    const picture = renderDiagram({
      title,
      nodes,
      messages: recorder.messages,
      marks: recorder.marks,
      endMs: result.simulatedMs,
      colours: MESSAGE_COLOURS,
      quiet: "heartbeat",
      marksFile: "events.txt",
    });
    write("messages.svg", picture);
  }
}
