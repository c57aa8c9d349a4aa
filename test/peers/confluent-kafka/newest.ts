/** Installs confluent-kafka from PyPI into the peer cache. Debian's version is years older than the newest. */
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { installOlderPython } from "../older-runtimes.ts"
import { installPythonPackages, pipMissing } from "../python-packages.ts"

const requirements = readFileSync(fileURLToPath(new URL("requirements.txt", import.meta.url)), "utf8")
  .split("\n")
  .filter((line) => line !== "" && !line.startsWith("#"))

export const newestConfluentMissing = pipMissing

/** Returns the folder to put on PYTHONPATH. */
export async function installNewestConfluent(): Promise<string> {
  return await installPythonPackages("confluent-kafka", requirements)
}

/** Returns a Python for which this version has a wheel, and the environment in which it finds the library. */
export async function installConfluent(version: string): Promise<{ program: string; env: { PYTHONPATH: string } }> {
  const requirement = `confluent-kafka==${version}`
  const program = requirements.includes(requirement) ? "python3" : await installOlderPython()
  return { program, env: { PYTHONPATH: await installPythonPackages("confluent-kafka", [requirement], program) } }
}
