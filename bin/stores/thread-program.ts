/**
 * Locates the program of a worker thread, which bundle.mjs builds beside the bundle. When running from source, the
 * adapters know the file themselves.
 */
export const threadProgram = (name: "agent-worker" | "sqlite-worker" | "fs-worker"): { readonly workerUrl?: URL } =>
  import.meta.url.endsWith(".ts") ? {} : { workerUrl: new URL(`./${name}.mjs`, import.meta.url) }
