// The access control of a Redis frontend without tokens.

/** Access without authentication: every client may run every command. */
export const OPEN_ACCESS = {
  requiresAuth: () => false,
  find: () => undefined,
  begin: () => undefined,
  end: () => {},
};
