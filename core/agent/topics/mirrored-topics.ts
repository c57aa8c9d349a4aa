/** Protects mirror topics from changes by clients, which would make them differ from their source [pure]. */
import { type TopicState } from "#core/log/state/log-state.ts"
import { mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { isMirrorConfig } from "#core/model/mirror-config.ts"
import { isClusterSpecific } from "#core/model/topic-placement.ts"

/** Returns why a client may not change the topic, or undefined if it is not a mirror topic. */
export const mirrorProblem = (topic: Pick<TopicState, "name" | "configs"> | undefined): string | undefined => {
  const mirror = mirrorNameOf(topic)
  return mirror === undefined
    ? undefined
    : `${topic!.name} is a mirror topic of mirror ${mirror}: change it in the source cluster, or run \`meridian mirror promote ${mirror}\` first`
}

/** Like `mirrorProblem`, for a change of configs. A mirror never copies the `meridian.*` configs from its source. */
export const mirrorConfigProblem = (
  topic: Pick<TopicState, "name" | "configs"> | undefined,
  { before, after }: Record<"before" | "after", TopicState["configs"]>
): string | undefined => {
  const mirror = mirrorNameOf(topic)
  if (mirror === undefined) return undefined
  const own = [...after.keys(), ...before.keys()].find(
    (name) => isClusterSpecific(name) && !isMirrorConfig(name) && before.get(name) !== after.get(name)
  )
  return own === undefined
    ? mirrorProblem(topic)
    : `${topic!.name} is a mirror topic of mirror ${mirror}: set ${own} under \`settings\` in the mirror file, and run \`meridian mirror apply\``
}
