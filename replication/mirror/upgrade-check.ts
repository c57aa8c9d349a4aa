/**
 * Keeps an agent from joining a cluster of an older format level if it would stop one of that cluster's mirrors. Older
 * agents run mirrors that expose a secret, a protected source or a pinned topic.
 *
 * A source that does not respond keeps no agent from starting. An agent of a read-only agent group is not checked, because
 * it neither runs mirrors nor forwards writes.
 */
import { Effect, Layer, Schema } from "effect"
import { type Settings } from "#core/config/settings.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { type PlacementCheck } from "#core/model/topic-placement.ts"
import { type MirrorDocument } from "./document/mirror-document.ts"
import { mirrorLimits } from "./limits.ts"
import { mirrorsOf, mirrorTopicsBySource } from "./mirrors-in-log.ts"
import { openSource, resolveCredentials, SourceSecurity } from "./source/mirror-source.ts"
import { findAccessProblem, settingProblemsOf } from "./source/source-access.ts"
import { readSourceConfigs } from "./source/source-cluster.ts"
import { brokersOfSource } from "./source/source-identity.ts"
import { requiredRestrictions, RESTRICTION_CONFIGS, unfollowedPinProblem } from "./sync/source-restrictions.ts"

const PROTECTED_MIRRORS_FORMAT = { level: 7 }

export class MirrorsWouldStop extends Schema.TaggedError<MirrorsWouldStop>()("MirrorsWouldStop", {
  problems: Schema.Array(Schema.String)
}) {
  override get message(): string {
    return ["this version would stop mirrors that are running. Fix or pause them first:", ...this.problems].join("\n")
  }
}

export const layer = (settings: Settings, checkPlacement: PlacementCheck, agentGroup?: AgentGroup) =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { state } = (yield* FollowedLog).tail
      if (hasFeature(state, PROTECTED_MIRRORS_FORMAT) || agentGroup?.isReadOnly === true) return
      const found = yield* Effect.forEach(
        mirrorsOf(state).filter(({ isPaused }) => !isPaused),
        ({ document }) =>
          findProblems(state, document, settings, checkPlacement).pipe(
            Effect.timeout(mirrorLimits.mirrorQueryMs),
            Effect.orElseSucceed(() => []),
            Effect.map((problems) => problems.map((problem) => `mirror ${document.name}: ${problem}`))
          ),
        { concurrency: mirrorLimits.mirrorsMax }
      )
      const problems = found.flat().slice(0, mirrorLimits.mirrorProblemsShown)
      if (problems.length > 0) return yield* new MirrorsWouldStop({ problems })
    })
  )

const findProblems = Effect.fnUntraced(function* (
  state: LogState,
  document: MirrorDocument,
  settings: Settings,
  checkPlacement: PlacementCheck
) {
  const unset = settingProblemsOf(document, settings)
  if (unset.length > 0) return unset
  const login = yield* resolveCredentials(document, { allowed: settings.mirrorSecrets, resolve: yield* SourceSecurity })
  const source = yield* openSource(document, login, brokersOfSource(state, document.name), "upgrade")
  const exposure = yield* findAccessProblem({ document, source, settings })
  const topics = mirrorTopicsBySource(state, document.name)
  const described = yield* readSourceConfigs(source, [...topics.keys()], RESTRICTION_CONFIGS)
  const pins = Array.from(described ?? [], ([name, configs]) => {
    const required = requiredRestrictions(document, "_tag" in configs ? [] : configs)
    const problem = unfollowedPinProblem(required, topics.get(name)!.configs, checkPlacement)
    return problem && `topic ${name}: ${problem}`
  })
  return [exposure, ...pins].filter((each) => each !== undefined)
}, Effect.scoped)
