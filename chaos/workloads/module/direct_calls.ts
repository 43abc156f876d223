// Notices that an operation at an edge proxy dials a node of the cluster. The asynchronous context
// tells whose connection it is, so a client that the setup has left open may keep using the cluster.
//
// The module's host imports this file, so it has no packages.

import { AsyncLocalStorage } from "node:async_hooks";

/** The name of the node at each HOST:PORT. */
export type NodesByAddress = Readonly<Record<string, string | undefined>>;

export class DirectCalls {
  /** A description of the first such connection. */
  first: string | undefined;
  readonly #context = new AsyncLocalStorage<{ kind: string; nodes: NodesByAddress }>();

  /** Runs an operation of `kind` that must not dial `nodes`. */
  watch<Result>(kind: string, nodes: NodesByAddress, perform: () => Result): Result {
    return this.#context.run({ kind, nodes }, perform);
  }

  readonly noteDial = (address: string): void => {
    const { kind, nodes } = this.#context.getStore() ?? {};
    const node = nodes?.[address];
    if (node !== undefined) this.first ??= `an operation of kind ${kind} connected to ${node}`;
  };
}
