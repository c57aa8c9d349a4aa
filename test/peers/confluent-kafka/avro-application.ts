/** Runs avro_application.py with the newest confluent-kafka. */
import { join } from "node:path"
import { run } from "../child-process.ts"
import { installPythonPackages } from "../python-packages.ts"

const REQUIREMENTS = ["confluent-kafka[avro]==2.16.2"]
const deadlineMs = 120_000

export interface AvroEndpoints {
  readonly bootstrap: string
  readonly topic: string
  readonly registryUrl: string
}

export async function writeAvro(
  endpoints: AvroEndpoints,
  job: { readonly schema: string; readonly references: readonly object[]; readonly records: readonly object[] }
): Promise<void> {
  await runApplication("write", endpoints, job)
}

export async function readAvro(
  endpoints: AvroEndpoints,
  count: number
): Promise<{ schemaId: number; record: object }[]> {
  const lines = (await runApplication("read", endpoints, count)).trim().split("\n")
  return lines.map((line) => JSON.parse(line) as { schemaId: number; record: object })
}

async function runApplication(
  action: string,
  { bootstrap, topic, registryUrl }: AvroEndpoints,
  argument: unknown
): Promise<string> {
  const env = { PYTHONPATH: await installPythonPackages("confluent-kafka-avro", REQUIREMENTS) }
  const args = [
    join(import.meta.dirname, "avro_application.py"),
    action,
    bootstrap,
    topic,
    registryUrl,
    JSON.stringify(argument)
  ]
  return (await run("python3", ["-B", ...args], { env, deadlineMs })).stdout.toString()
}
