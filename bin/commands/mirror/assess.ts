/**
 * `meridian mirror apply --dry-run` without a cluster: this process reads the source, and compares it with a new cluster.
 *
 * The environment provides that cluster's settings, as it does for an agent. A secret therefore goes only to the addresses
 * that the user has allowed, even if someone else has written the file.
 */
import { Effect } from "effect"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { MIRROR_SETTINGS } from "#core/config/background-settings.ts"
import { type Problem } from "#core/config/problem.ts"
import { layeredSettings, variableOf } from "#core/config/setting-sources.ts"
import { plural } from "#core/model/text/formatting.ts"
import { compareClusters } from "#replication/mirror/differences/compare.ts"
import { type MirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { unmatched } from "#replication/mirror/document/preview.ts"
import { isIncluded, renamed } from "#replication/mirror/document/topic-patterns.ts"
import { failureText } from "#replication/mirror/mirror-error.ts"
import { openSource, resolveCredentials } from "#replication/mirror/source/mirror-source.ts"
import { listSourceTopics } from "#replication/mirror/source/source-cluster.ts"
import { brokersOfOneCluster } from "#replication/mirror/source/source-identity.ts"
import { sourceSecurity } from "../../agent/source-security.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { readOverrides, wrongSettings } from "../../process/topology-file.ts"
import { dryRunNote, linesText, print, report } from "../shared/output.ts"
import { type Detail, differenceLines } from "./text.ts"

const WITHOUT_CLUSTER = "there is no Meridian cluster in this dry run, so it compares the source with a new one"
const SECRETS = MIRROR_SETTINGS.mirrorSecrets.name
const SECRETS_VARIABLE = `variable ${variableOf(SECRETS)}`

export const assess = Effect.fnUntraced(function* (
  document: MirrorDocument,
  detail: Detail,
  refuse: (problems: ReadonlyArray<Problem>) => CommandFailed
) {
  yield* print(`${WITHOUT_CLUSTER}\n`)
  const wrong: Array<Problem> = []
  const { settings } = layeredSettings({ written: {}, overrides: yield* readOverrides([]) }, "regional", wrong)
  if (wrong.length > 0) return yield* wrongSettings(wrong)
  const { all, topics, differences } = yield* Effect.gen(function* () {
    const login = yield* resolveCredentials(document, { allowed: settings.mirrorSecrets, resolve: sourceSecurity })
    const source = yield* openSource(document, login, brokersOfOneCluster(), "preview")
    const listed = yield* listSourceTopics(source, document.topics)
    const chosen = listed.topics
      .filter(({ name, isInternal }) => !isInternal && isIncluded(document.topics, name))
      .map(({ name, partitions }) => ({ sourceTopic: name, topic: renamed(document.topics.rename, name), partitions }))
    const local = new Map(chosen.map(({ sourceTopic, topic }) => [sourceTopic, topic]))
    const found = yield* compareClusters({ document, source, settings, topics: local })
    return { all: listed, topics: chosen, differences: found }
  }).pipe(
    Effect.scoped,
    Effect.provide(TcpConnector.layer),
    Effect.mapError((failure) => invalid(failureText(failure).replace(`agents' setting ${SECRETS}`, SECRETS_VARIABLE)))
  )
  const names = all.topics.map(({ name }) => name)
  const problems = unmatched("topics.include", document.topics.include, names)
  if (problems.length > 0) return yield* refuse(problems)
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions, 0)
  const summary = `${topics.length} of ${plural(all.count, "topic")} matched, with ${plural(partitions, "partition")}`
  const text = linesText([summary], differenceLines(differences, detail)) + dryRunNote(true)
  return yield* report({ preview: { topics, differences }, isDryRun: true, isWithoutCluster: true }, () => text)
})
