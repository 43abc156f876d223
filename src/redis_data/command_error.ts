// The error that fails one Redis command. It has no imports, so that the collection types can throw
// it without depending on the server.

/** Failure of one command. The message is the error reply, including its code. */
export class CommandError extends Error {
  override name = "CommandError";
}
