// Authorization that the HTTP, Redis and Deno KV frontends share.

export { ownedService } from "./owned_service.ts";
export {
  allowedParts,
  allowsChange,
  allowsKey,
  allowsRange,
  allowsRead,
  covers,
  describeOtherKeys,
  type KeyRights,
  LIBRARY_ROLES,
  missingRole,
  type Principal,
  type Role,
  ROLES,
  widenForRead,
} from "./principal.ts";
export { type Need, REVOCATION_POLL_MS, Scope } from "./scope.ts";
export { type NodeInfo, scopedService, untilRevoked } from "./scoped_service.ts";
