// Formats cluster events as text for the dashboard's timeline.

import type { EventRow } from "./view.ts";
import { capitalize } from "./finding.ts";
import { counted, describeMove, duration, isCopy, list, partitionsText } from "./format.ts";

/** Severity of an event, which determines its colour. */
type EventTone = "bad" | "change" | "good" | "plain";

interface EventText {
  readonly tone: EventTone;
  readonly text: string;
}

function describePartitions({ hasAllPartitions, partitionCount, partitions }: EventRow): string {
  if (hasAllPartitions) return "all partitions";
  return partitionCount === undefined
    ? partitionsText(partitions.toSorted((a, b) => a - b), 6)
    : counted(partitionCount, "partition");
}

function elected(event: EventRow): string {
  const { member, count, partitions, partitionCount, lost, durationMs = 0, term } = event;
  // A leader that keeps losing and winning the same groups has more elections than groups.
  const isRepeated =
    count > (partitionCount === undefined ? partitions.length : partitionCount + 1);
  return [
    `${event.members ? `${list(event.members)} now lead` : `${member} now leads`} ${
      describePartitions(event)
    }`,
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
    case "outage-began":
      return {
        tone: "bad",
        text: `${capitalize(describePartitions(event))} became unavailable: no leader for ${
          duration(durationMs)
        }, as seen from ${list(event.members ?? [member])}`,
      };
    case "outage-ended":
      return {
        tone: "good",
        text: `Available again after an outage of ${duration(durationMs)}, as seen from ${
          list(event.members ?? [member])
        }`,
      };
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
        text: `${capitalize(partitionsText(partitions))} ${
          isCopy(event) ? "is being copied" : "started moving"
        } ${describeMove(event)}`,
      };
    case "move-done":
      return {
        tone: "good",
        text: `${capitalize(partitionsText(partitions))} ${
          isCopy(event) ? "was copied" : "moved"
        } ${describeMove(event)}`,
      };
    case "move-cancelled":
      return {
        tone: "change",
        text: `The ${isCopy(event) ? "copy" : "move"} of ${partitionsText(partitions)} ${
          describeMove(event)
        } was cancelled`,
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
    case "edge-silent":
      return { tone: "bad", text: `The edge proxy ${member} fell silent` };
    case "edge-stopped":
      return { tone: "change", text: `The edge proxy ${member} stopped` };
    case "edge-back":
      return { tone: "good", text: `The edge proxy ${member} reports again` };
    default:
      return { tone: "plain", text: `${member}: ${kind}` };
  }
}
