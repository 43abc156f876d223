// Validates Kubernetes manifests against the API's OpenAPI schemas. It runs as a separate process,
// so that its packages stay out of the lock file. For the YAML text in each argument, it prints one
// line of JSON with the documents and the errors.

const [MODELS, YAML] = ["npm:kubernetes-models@5.1.0", "npm:yaml@2.9.1"];
const { parseAllDocuments } = await import(YAML);

/**
 * Returns a view of `value` that deletes from `unread` the path of each field that is read. The
 * schemas allow unknown fields, which their validators never read.
 */
function trackReads(value, path: string, unread: Set<string>) {
  if (typeof value !== "object" || value === null) return value;
  const fields = Array.isArray(value) ? [] : {};
  for (const [name, field] of Object.entries(value)) {
    unread.add(`${path}/${name}`);
    fields[name] = trackReads(field, `${path}/${name}`, unread);
  }
  return new Proxy(fields, {
    get: (target, name) => (unread.delete(`${path}/${String(name)}`), target[name]),
  });
}

async function listErrors(document): Promise<string[]> {
  const { apiVersion, kind } = document;
  const words = (apiVersion.includes("/") ? apiVersion : `core/${apiVersion}`).split("/");
  const group = words.map((word) => word[0].toUpperCase() + word.slice(1)).join("");
  const { validate } = await import(`${MODELS}/_schemas/IoK8sApi${group}${kind}`);
  const unread = new Set<string>();
  validate(trackReads(document, kind, unread));
  return [
    ...(validate.errors ?? []).map((error) =>
      `${kind}${error.instancePath} violates ${error.keyword}`
    ),
    ...Array.from(unread, (path) => `${path} is unknown`),
  ];
}

for (const text of Deno.args) {
  const parsed = parseAllDocuments(text);
  const documents = parsed.map((document) => document.toJS());
  const errors = parsed.flatMap((document) => document.errors.map(String));
  for (const document of documents) errors.push(...await listErrors(document));
  console.log(JSON.stringify({ documents, errors }));
}
