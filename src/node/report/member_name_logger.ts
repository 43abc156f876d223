// Logger decorator that replaces a member's node ID with its name, and keeps the ID in a separate
// field.

import type { NodeId } from "../../base/ids.ts";
import type { Log } from "../../platform/ports.ts";

/** Log fields that hold a member's node ID. */
const MEMBERS = ["peer", "member"] as const;

/**
 * Wraps `log` so that members appear under the name that `nameOf` returns. An unknown member keeps
 * its ID.
 */
export function namedLog(log: Log, nameOf: (nodeId: NodeId) => string | undefined): Log {
  return {
    log(level, message, fields) {
      const field = MEMBERS.find((name) => typeof fields[name] === "string");
      const nodeId = field && fields[field] as NodeId;
      const name = nodeId && nameOf(nodeId);
      log.log(level, message, name ? { ...fields, [field!]: name, nodeId } : fields);
    },
    with: (fields) => namedLog(log.with(fields), nameOf),
  };
}
