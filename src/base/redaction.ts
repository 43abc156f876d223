// Hides the secrets in a message that quotes what a user has typed.

/** The user and password of a URL. An unencoded password may contain any character. */
const URL_CREDENTIALS = /:\/\/[^\s:/]*:\S*@/g;
/** A token as `deno task token` makes it. */
const TOKEN = /\bpontoon_[\w-]{43}/g;

/** Hides the credentials of every URL in a text, and every token. */
export function redactSecrets(text: string): string {
  return text.replace(URL_CREDENTIALS, "://***@").replace(TOKEN, "pontoon_***");
}

/** Hides the credentials and the query of an address, which may be malformed or lack a scheme. */
export function redactAddress(address: string): string {
  return address.replace(/^(\w+:\/\/)?.*@/s, "$1***@").replace(/([?#]).+/s, "$1***");
}
