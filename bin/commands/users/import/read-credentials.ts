/**
 * Detects the format in which a path holds the SCRAM credentials of an Apache Kafka cluster, and reads them.
 *
 * Input that is known to be incomplete is rejected, because a missing record may be the one that deleted a user. The
 * readers throw errors whose messages are shown to the user and never contain a key.
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { AT_MAGIC, MAGIC_V2 } from "#core/records/batch-header.ts"
import { type UserCredential } from "#core/security/authentication/credentials.ts"
import { fileText } from "#regions/topology/file-text.ts"
import { programLimits } from "../../../limits.ts"
import { type CommandFailed, invalid } from "../../../process/command-failed.ts"
import { explainFileError } from "../../../process/files.ts"
import { isDump, recordsInDump } from "./kraft-dump.ts"
import { isKraftFile, recordsInFiles } from "./kraft-files.ts"
import { credentialsAfter } from "./kraft-records.ts"
import { credentialsInDescription } from "./zookeeper-configs.ts"
import { credentialsInZooKeeper, isZooKeeperFile } from "./zookeeper-files.ts"

type Credentials = ReadonlyArray<UserCredential>

const NOTHING =
  "it contains no SCRAM credentials: give Kafka's directory __cluster_metadata-0, ZooKeeper's data directory, or the output of kafka-dump-log --cluster-metadata-decoder or kafka-configs --zookeeper"

export const readCredentials = (path: string): Effect.Effect<Credentials, CommandFailed> =>
  Effect.try({
    try: () => {
      const credentials = statSync(path).isDirectory() ? inDirectory(path) : inFile(path)
      if (credentials.length === 0) throw new Error(NOTHING)
      return credentials
    },
    catch: (error) =>
      invalid(`cannot import ${(error as NodeJS.ErrnoException).path ?? path}: ${explainFileError(error)}`)
  })

const inDirectory = (given: string): Credentials => {
  const directory = ["__cluster_metadata-0", "version-2"].map((name) => join(given, name)).find(existsSync) ?? given
  const paths = readdirSync(directory).map((name) => join(directory, name))
  return paths.some(isZooKeeperFile)
    ? credentialsInZooKeeper(paths.filter(isZooKeeperFile))
    : credentialsAfter(recordsInFiles(paths.filter(isKraftFile)))
}

const inFile = (path: string): Credentials => {
  if (isZooKeeperFile(path)) return credentialsInZooKeeper([path])
  if (isKraftFile(path)) return credentialsAfter(recordsInFiles([path]))
  if (statSync(path).size > programLimits.importBytesMax)
    throw new Error("it is too large: give the directory that it was dumped from")
  const bytes = readFileSync(path)
  // The file is a snapshot or segment that was renamed.
  if (bytes[AT_MAGIC] === MAGIC_V2) return credentialsAfter(recordsInFiles([path]))
  const read = fileText(bytes)
  if ("problem" in read) throw new Error(`it ${read.problem}`)
  return inText(read.text)
}

const inText = (text: string): Credentials => {
  const lines = text.split(/\r*\n|\r/).map((line) => line.trim())
  const credentials = isDump(text) ? credentialsAfter(recordsInDump(lines)) : credentialsInDescription(lines)
  const garbled = credentials.find(({ user }) => user.includes("?"))
  if (garbled === undefined) return credentials
  throw new Error(
    `the name ${JSON.stringify(garbled.user)} may be garbled, since Java prints ? for letters that its locale lacks: run the tool with LC_ALL=C.UTF-8, or give the directory`
  )
}
