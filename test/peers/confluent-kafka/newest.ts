/** Installs the newest confluent-kafka from PyPI into the peer cache. Debian's version is years older. */
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { installPythonPackages, pipMissing } from "../python-packages.ts"

const requirements = readFileSync(fileURLToPath(new URL("requirements.txt", import.meta.url)), "utf8")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))

export const newestConfluentMissing = pipMissing

/** Returns the folder to put on PYTHONPATH. */
export async function installNewestConfluent(): Promise<string> {
  return await installPythonPackages("confluent-kafka", requirements)
}
