// Formats cluster events as text for the dashboard's timeline.

import type { EventRow } from "./view.ts";
import { capitalize } from "./finding.ts";
import { counted, describeMove, duration, list, partitionsText } from "./format.ts";

/** Severity of an event, which determines its colour. */
type EventTone = "bad" | "change" | "good" | "plain";

interface EventText {
  readonly tone: EventTone;
  readonly text: string;
}

function elected(event: EventRow): string {
  const { member, count, partitions, partitionCount, lost, durationMs = 0, term } = event;
  // A leader that keeps losing and winning the same groups has more elections than groups.
  const isRepeated =
    count > (partitionCount === undefined ? partitions.length : partitionCount + 1);
  const what = event.hasAllPartitions
    ? "all partitions"
    : partitionCount !== undefined
    ? counted(partitionCount, "partition")
    : partitionsText(partitions.toSorted((a, b) => a - b), 6);
  return [
    `${event.winners ? `${list(event.winners)} now lead` : `${member} now leads`} ${what}`,
    ...count === 1 ? [`term ${term}`] : [],
    ...lost === undefined ? [] : [`${duration(durationMs)} after losing ${list(lost)}`],
    ...isRepeated ? [`in ${count} elections`] : [],
  ].join(", ");
}

/** Describes an event. An unknown kind from a newer version is displayed by name. */
export function describeEvent(event: EventRow): EventText {
  const { kind, member, count, durationMs = 0, partitions } = event;
  switch (kind) {
    case "elected":
      return { tone: "change", text: elected(event) };
    case "started":
      return { tone: "good", text: `${member} started` };
    case "suspect":
      return { tone: "bad", text: `${member} is suspect: it responded to no probe` };
    case "dead":
      // This is gossip's verdict after a few seconds. In the manual, dead means being replaced.
      return { tone: "bad", text: `${member} is unreachable` };
    case "alive":
      return { tone: "good", text: `${member} is reachable again` };
    case "joined":
      return { tone: "good", text: `${member} joined` };
    case "left":
      return { tone: "change", text: `${member} left the cluster` };
    case "draining":
      return { tone: "change", text: `${member} is being drained` };
    case "leaving":
      return { tone: "change", text: `${member} is being removed` };
    case "active":
      return { tone: "good", text: `${member} is active again` };
    case "move-began":
      return {
        tone: "plain",
        text: `${capitalize(partitionsText(partitions))} started moving ${describeMove(event)}`,
      };
    case "move-done":
      return {
        tone: "good",
        text: `${capitalize(partitionsText(partitions))} moved ${describeMove(event)}`,
      };
    case "move-cancelled":
      return {
        tone: "change",
        text: `The move of ${partitionsText(partitions)} ${describeMove(event)} was cancelled`,
      };
    case "disk-low":
      return { tone: "bad", text: `${member}’s disk is full: it rejects writes` };
    case "disk-room":
      return { tone: "good", text: `${member}’s disk has free space again` };
    case "disk-slow":
      return {
        tone: "bad",
        text: `${member}’s disk was slow: a sync took ${duration(durationMs)}${
          count > 1 ? `, the worst of ${count}` : ""
        }`,
      };
    default:
      return { tone: "plain", text: `${member}: ${kind}` };
  }
}
