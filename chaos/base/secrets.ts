// Keeps secrets out of reports, which pipelines publish: the values of environment variables, and
// the passwords in URLs.

/** A password may contain "@", so the match extends to the last one before the path. */
const URL_PASSWORD = /(:\/\/[^\s:/@"'\\]*:)(?!\$\{?[A-Za-z_]\w*\}?@)[^\s/?#"'\\]+@/g;
const QUERY_PASSWORD = /([?&](?:amp;)?(?:password|passwd|pwd)=)(?!\$)[^\s&"'\\<]+/gi;

const VALUE = String.raw`(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\;])+`;
/** The assignments before a program's name, and before either command of a `--fault`. */
const LEADING = new RegExp(
  String.raw`(?<=^|^[\w-]+:|\s/\s)(?:\s*[A-Za-z_]\w*=(?:${VALUE})?)+`,
  "g",
);
const ASSIGNMENT = new RegExp(String.raw`([A-Za-z_]\w*)=${VALUE}`, "g");
/** An assignment after `env`, `docker run -e` or `sh -c`. Unlike a flag, its name is uppercase. */
const NESTED = new RegExp(String.raw`(?<=[\s'";])([A-Z_][A-Z0-9_]*)=${VALUE}`, "g");

/** A value that the runner fills in, or that only refers to another variable. */
const HARMLESS = /\{[a-z-]+(:[\w-]+)?\}|="?\$\{?\w+\}?"?$/;

function hideValue(assignment: string, name: string): string {
  return HARMLESS.test(assignment) ? assignment : `${name}=$${name}`;
}

export function hidePasswords(text: string): string {
  return text.replaceAll(URL_PASSWORD, "$1***@").replaceAll(QUERY_PASSWORD, "$1***");
}

/** Replaces each `NAME=value` in a command with `NAME=$NAME`, for the reader's shell to expand. */
export function hideVariables(command: string): string {
  return command.replaceAll(LEADING, (words) => words.replaceAll(ASSIGNMENT, hideValue))
    .replaceAll(NESTED, hideValue);
}
