// Formats cluster events as text for the dashboard's timeline.

import type { HappeningRow } from "./view.ts";
import { capital } from "./finding.ts";
import { duration, partitionsText, way } from "./format.ts";

/** Severity of an event, which determines its colour. */
type HappeningTone = "bad" | "change" | "good" | "plain";

interface HappeningWords {
  readonly tone: HappeningTone;
  readonly text: string;
}

function elected({ member, count, partitions, term }: HappeningRow): string {
  const many = count > partitions.length;
  const what = many
    ? `${count} partitions`
    : partitionsText(partitions.toSorted((a, b) => a - b), 6);
  return `${member} was elected leader of ${what}${
    partitions.length === 1 && !many ? `, term ${term}` : ""
  }`;
}

/** Describes an event. An unknown kind from a newer version is displayed by name. */
export function happeningWords(one: HappeningRow): HappeningWords {
  const { kind, member, count, durationMs = 0, partitions } = one;
  switch (kind) {
    case "elected":
      return { tone: "change", text: elected(one) };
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
        text: `${capital(partitionsText(partitions))} started moving ${way(one)}`,
      };
    case "move-done":
      return { tone: "good", text: `${capital(partitionsText(partitions))} moved ${way(one)}` };
    case "move-cancelled":
      return {
        tone: "change",
        text: `The move of ${partitionsText(partitions)} ${way(one)} was cancelled`,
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
