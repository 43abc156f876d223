// Formats cluster events as text for the dashboard's timeline.

import type { EventRow } from "./view.ts";
import { capitalize } from "./finding.ts";
import { describeMove, duration, partitionsText } from "./format.ts";

/** Severity of an event, which determines its colour. */
type EventTone = "bad" | "change" | "good" | "plain";

interface EventText {
  readonly tone: EventTone;
  readonly text: string;
}

function elected({ member, count, partitions, term }: EventRow): string {
  // `count` includes the meta group and repeated elections, so it is no number of partitions.
  if (count > partitions.length) return `${member} was elected leader ${count} times`;
  const what = partitionsText(partitions.toSorted((a, b) => a - b), 6);
  return `${member} was elected leader of ${what}${
    partitions.length === 1 ? `, term ${term}` : ""
  }`;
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
      return { tone: "bad", text: `${member} is suspected to be down: it responded to no probe` };
    case "dead":
      return { tone: "bad", text: `${member} is considered dead` };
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
