// One client of each frontend, which together can send a request in every style.

import type { Environment, NamedNode } from "./environment.ts";
import { HttpUser } from "./http_user.ts";
import { runHttpVariant } from "./http_variants.ts";
import type { KeyGroup } from "./key_group.ts";
import { type Style, STYLES } from "./options.ts";
import { RedisUser } from "./redis_user.ts";
import { SdkUser } from "./sdk_user.ts";

function includes<T extends Style>(styles: readonly T[], style: Style): style is T {
  return styles.includes(style as T);
}

export class Users {
  readonly redis: RedisUser;
  readonly sdk: SdkUser;
  readonly http: HttpUser;

  /** @param node the only node to send Redis and plain HTTP requests to */
  constructor(
    env: Environment,
    name: string,
    token: string | undefined,
    readonly node?: NamedNode,
  ) {
    this.redis = new RedisUser(env, name, token);
    this.sdk = new SdkUser(env, name, token);
    this.http = new HttpUser(env, name, token, node);
  }

  async run(style: Style, group: KeyGroup): Promise<void> {
    if (includes(STYLES.http, style)) await this.http.run(style, group);
    else if (includes(STYLES.httpVariants, style)) await runHttpVariant(this.http, style, group);
    else if (includes(STYLES.sdk, style)) {
      await this.sdk.connect() && await this.sdk.run(style, group);
    } else if (await this.redis.connect(this.node)) await this.redis.run(style, group);
  }

  async close(): Promise<void> {
    this.redis.close();
    await this.sdk.close();
  }
}
