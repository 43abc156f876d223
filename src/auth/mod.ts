// Authorization that the HTTP, Redis and Deno KV frontends share.

export {
  allowsKey,
  allowsRange,
  covers,
  missingRole,
  type Principal,
  type Role,
  ROLES,
} from "./principal.ts";
