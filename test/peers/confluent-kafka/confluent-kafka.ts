/**
 * Locates client.py, and the Python that has Debian's python3-confluent-kafka.
 *
 * Another Python on the PATH would not find Debian's modules.
 */
import { fileURLToPath } from "node:url"
import { isInstalled } from "../child-process.ts"

export const systemPython = "/usr/bin/python3"
export const confluentClient = fileURLToPath(new URL("client.py", import.meta.url))

export function confluentMissing(): string | undefined {
  if (isInstalled(systemPython, ["-c", "import confluent_kafka"])) return undefined
  return "python3-confluent-kafka is missing: apt-get install python3-confluent-kafka"
}
