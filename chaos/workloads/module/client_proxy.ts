// A transparent proxy that shows the runner the calls of a library's client. It also covers the
// objects that the client hands out, such as a pipeline or a pool's connection. Methods run on the
// original objects, so the library itself sees no proxy.

/** Makes a call by running `start`, and returns its result. */
export type Interceptor = (name: string, start: () => unknown) => unknown;

const originals = new WeakMap<object, object>();

function unwrap(value: unknown): unknown {
  return originals.get(value as object) ?? value;
}

function isPlain(value: unknown): boolean {
  return Array.isArray(value) || Object(value).constructor === Object;
}

/** Returns whether `value` is an instance of a library's class, unlike a row, a buffer or a date. */
function isInstance(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object Object]" && !isPlain(value);
}

export function observeClient(client: unknown, intercept: Interceptor): unknown {
  const proxies = new WeakMap<object, object>();

  function wrapResult(result: unknown): unknown {
    if (Object(result).constructor !== Promise) {
      return isInstance(result) ? wrap(result, "a call") : result;
    }
    return (result as Promise<unknown>).then(wrapResult);
  }

  function wrap(value: unknown, name: string): unknown {
    if (value !== Object(value) || originals.has(value as object)) return value;
    const original = value as (...args: unknown[]) => unknown;
    const proxy = proxies.get(original) ?? new Proxy(original, {
      get(_, key) {
        const member = Reflect.get(original, key);
        // A proxy must return the very value of a frozen property.
        const isFrozen = Object.getOwnPropertyDescriptor(original, key)?.writable === false;
        // A plain object or array is the user's own bundle of clients.
        const isBundled = isPlain(original) && (isInstance(member) || isPlain(member));
        if (key === "then" && typeof member === "function") return member.bind(original);
        const isMethod = typeof member === "function" && key !== "constructor";
        return !isFrozen && (isMethod || isBundled) ? wrap(member, `${String(key)}()`) : member;
      },
      set: (_, key, member) => Reflect.set(original, key, unwrap(member)),
      apply: (_, receiver, args) =>
        intercept(
          name,
          () => wrapResult(Reflect.apply(original, unwrap(receiver), args.map(unwrap))),
        ),
    });
    proxies.set(original, proxy);
    originals.set(proxy, original);
    return proxy;
  }

  return wrap(client, "node.client()");
}
