/**
 * Runs MirrorMaker 2 as a dedicated process (`connect-mirror-maker.sh`). It copies topics from one cluster to another
 * without renaming them.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { type Running, start } from "../child-process.ts"
import { cached, copyDependencies, hash, javaArguments, kafkaVersion } from "./installation.ts"

const pom = join(import.meta.dirname, "mirror-maker-pom.xml")
const heapMiB = 1_024

export interface MirrorMakerOptions {
  readonly dir: string
  readonly source: string
  readonly target: string
  readonly topics: ReadonlyArray<string>
  /** Entries of the MirrorMaker configuration. They override this module's defaults. */
  readonly properties?: Readonly<Record<string, string>>
}

export async function startMirrorMaker(options: MirrorMakerOptions): Promise<Running> {
  const jars = await installMirrorMaker()
  const file = join(options.dir, "mirror-maker.properties")
  const lines = Object.entries(propertiesOf(options)).map(([name, value]) => `${name}=${value}\n`)
  writeFileSync(file, lines.join(""))
  const java = javaArguments(`${jars}/*`, heapMiB, "fast")
  const logFile = join(options.dir, "mirror-maker.log")
  return start("java", [...java, "org.apache.kafka.connect.mirror.MirrorMaker", file], { logFile })
}

const propertiesOf = ({ source, target, topics, properties }: MirrorMakerOptions) => ({
  clusters: "source, target",
  "source.bootstrap.servers": source,
  "target.bootstrap.servers": target,
  "source->target.enabled": "true",
  "source->target.topics": topics.join(","),
  "target->source.enabled": "false",
  "replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
  "tasks.max": "4",
  // A test's clusters may have only one node, which limits the replication factor.
  ...Object.fromEntries(
    [
      "replication",
      "checkpoints.topic.replication",
      "heartbeats.topic.replication",
      "offset-syncs.topic.replication",
      "offset.storage.replication",
      "status.storage.replication",
      "config.storage.replication"
    ].map((name) => [`${name}.factor`, "1"])
  ),
  ...properties
})

export async function installMirrorMaker(): Promise<string> {
  const version = kafkaVersion()
  return await cached(`mirror-maker-${version}-${hash([pom])}`, (target) =>
    copyDependencies(pom, target, `-Dkafka.version=${version}`)
  )
}
