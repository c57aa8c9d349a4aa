/** Installs older runtimes from conda-forge, for the old releases of programs that fail on the current runtimes. */
import { join } from "node:path"
import { installCondaPackages } from "./conda-programs.ts"

export const OLDER_JAVA = "21"
const OLDER_PYTHON = "3.11"

/** Returns the path of `java`. Old Kafka releases call `Subject.getSubject` for SASL, which throws from Java 24 on. */
export const installOlderJava = (): Promise<string> => installRuntime("openjdk", OLDER_JAVA, "lib/jvm/bin/java")

/** Returns the path of `python3`, with pip. Old releases of confluent-kafka have no wheel for a newer Python. */
export const installOlderPython = (): Promise<string> => installRuntime("python", OLDER_PYTHON, "bin/python3")

async function installRuntime(name: string, version: string, program: string): Promise<string> {
  return join(await installCondaPackages(name, [`${name}=${version}`]), program)
}
