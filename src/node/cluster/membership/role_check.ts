// Keeps a node from running in another role than the cluster map gives it.

import type { Member } from "../../../partition/mod.ts";
import type { Process } from "../../../platform/ports.ts";
import type { NodeConfig } from "../../config.ts";

/** Ends the process if its role differs from the member's, such as a voter that must not vote. */
export function checkRole(member: Member | undefined, config: NodeConfig, process: Process): void {
  if (member === undefined || member.role === config.role) return;
  const role = member.role ?? "voter";
  process.fatal(
    `This node is a member with the role ${role}`,
    `start it with --role ${role}. To change the role, remove the member and join again with ` +
      "an empty data directory",
    true,
  );
}
