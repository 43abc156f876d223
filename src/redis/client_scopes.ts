// Confines each Redis client to the keys and roles of its token. `authorization.ts` admits a command
// by its declared keys, whereas a scope checks the keys that the command really uses.

import { type Principal, Scope, scopedService } from "../auth/mod.ts";
import type { Failure, NodeService } from "../node/service.ts";
import type { Clock } from "../platform/ports.ts";
import type { Access } from "./access.ts";
import { withScopeCheck } from "./speculation/key_observers.ts";
import type { Client } from "./client.ts";
import type { Caller, SpeculativeCommand } from "./speculation/speculative_command.ts";

interface ScopeOptions {
  readonly service: NodeService;
  readonly clock: Clock;
  readonly access: Access;
}

export class ClientScopes {
  readonly #options: ScopeOptions;
  readonly #scopes = new WeakMap<Principal, Scope>();

  constructor(options: ScopeOptions) {
    this.#options = options;
  }

  /** Returns the client's access scope, or undefined if the node requires no authentication. */
  find({ principal, token }: Client): Scope | undefined {
    if (principal === undefined) return undefined;
    let scope = this.#scopes.get(principal);
    if (scope === undefined) {
      // A forwarded command has a principal but no token, because the forwarding node checked the
      // token.
      const current = () => token === undefined ? principal : this.#options.access.find(token);
      this.#scopes.set(principal, scope = new Scope(principal, current, this.#options.clock));
    }
    return scope;
  }

  /** Returns the node service, restricted to the client's access scope. */
  serviceFor(client: Client): NodeService {
    const scope = this.find(client);
    const { service } = this.#options;
    return scope === undefined ? service : scopedService(service, scope);
  }

  /** Returns a denial once the client's token has been revoked. */
  checkRevoked(client: Client): Failure | undefined {
    const scope = this.find(client);
    return scope?.isRevoked ? scope.revoked() : undefined;
  }

  /** Returns a command that fails without effect if it leaves the scope. */
  confine(command: SpeculativeCommand, scope: Scope): SpeculativeCommand {
    return withScopeCheck(command, scope, this.#toCaller(scope));
  }

  #toCaller(scope: Scope): Caller {
    const { principal } = scope;
    return {
      owner: principal.owner ?? principal.name,
      service: () => scopedService(this.#options.service, scope),
      checkRevoked: () => scope.isRevoked ? scope.revoked() : undefined,
    };
  }
}
