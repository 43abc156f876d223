// Checks the hosts before any run is planned, and says what the runs must leave out.

import { NEMESES } from "../nemeses/mod.ts";
import type { FaultOutline } from "../types.ts";
import { describeOmissions } from "./abilities.ts";
import { connectHosts, findLinkObstacle } from "./connections.ts";

export interface Survey {
  readonly canCutLinks: boolean;
  /** A line for each host, and for each reason to leave nemeses out. */
  readonly lines: readonly string[];
}

/** Connects to the hosts. Rejects with what each host lacks, unless it only rules out nemeses. */
export async function surveyHosts(
  destinations: readonly string[],
  declared: readonly FaultOutline[],
  signal: AbortSignal,
): Promise<Survey> {
  const hosts = await connectHosts(destinations, signal);
  const linkObstacle = findLinkObstacle(hosts);
  return {
    canCutLinks: linkObstacle === undefined,
    lines: [
      ...hosts.map(({ destination, facts, folder }, i) =>
        `n${i + 1} runs on ${destination} at ${facts.address}, in ${folder}`
      ),
      ...describeOmissions(NEMESES, declared, linkObstacle),
    ],
  };
}
