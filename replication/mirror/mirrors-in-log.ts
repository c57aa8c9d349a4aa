/**
 * Defines how mirrors are stored in the log [pure].
 *
 * Each mirror is a broker config resource named `mirror/NAME`. No real broker can have such a name, and agents of every
 * version preserve these resources. The resource holds the mirror's document, its pause state and its source's cluster
 * id. Further resources, named `mirror/NAME/…`, hold notes about its topics, and are deleted with the mirror. Each
 * mirror topic records in its own configs which mirror it belongs to (core/model/mirror-config.ts).
 */
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { MIRROR_PREFIX, mirrorResource } from "#core/log/features/ownership/reserved-names.ts"
import { mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { checkedMirrorDocument, isMirrorDocument, type MirrorDocument } from "./document/mirror-document.ts"
import { sourceNameOf } from "./mirrored-topic.ts"
import { type Missed, missedIn } from "./copy/missed-offsets.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { memoized } from "#core/model/collections/memoized.ts"

export interface Mirror {
  readonly document: MirrorDocument
  readonly isPaused: boolean
}

type Configs = ReadonlyMap<string, string>

const DOCUMENT = "document"
/** The document's `accept` is stored apart from its other fields. */
const ACCEPT = "accept"
const PAUSED = "paused"
const FORWARDED = "forwarded"
const CLUSTER_ID = "clusterId"

export { mirrorResource }

/** Returns the resource that holds the mirror's missed offset ranges (missed-offsets.ts). */
export const missedResource = (name: string): ConfigResource => mirrorResource(`${name}/missed`)

export const isMissedResource = ({ type, name }: ConfigResource): boolean =>
  type === "broker" &&
  name.startsWith(MIRROR_PREFIX) &&
  name.endsWith("/missed") &&
  name.includes("/", MIRROR_PREFIX.length)

const SHARES = "/shares/"

/** Returns the resource that holds a mirror's note about one share group (shares/group-note.ts). */
export const shareNoteResource = (name: string, key: string): ConfigResource => mirrorResource(name + SHARES + key)

export const isShareNoteResource = ({ type, name }: ConfigResource): boolean =>
  type === "broker" && name.startsWith(MIRROR_PREFIX) && name.includes(SHARES, MIRROR_PREFIX.length)

/** Returns the missed offset ranges, except for those of deleted topics. */
export const missedOf = (state: Pick<LogState, "configsOf" | "topicById">, name: string): Missed => {
  const { ranges, others } = missedIn(state.configsOf(missedResource(name)))
  return { ranges: ranges.filter(({ topicId }) => state.topicById(topicId) !== undefined), others }
}

/** Returns all resources that hold notes about the mirror's topics. */
export const notesOf = (state: Pick<LogState, "configured">, name: string): ReadonlyArray<ConfigResource> =>
  state.configured("broker").filter((resource) => resource.name.startsWith(`${MIRROR_PREFIX}${name}/`))

/** The produce path looks up mirrors, and the log state replaces a resource's configs instead of modifying them. */
export const mirrorIn = memoized((configs: Configs): Mirror | undefined => {
  const written = configs.get(DOCUMENT)
  if (written === undefined) return undefined
  const accepted = configs.has(ACCEPT) && { accept: JSON.parse(configs.get(ACCEPT)!) as unknown }
  const document = checkedMirrorDocument({ ...(JSON.parse(written) as object), ...accepted })
  // A later version may add fields. This agent ignores a mirror whose document has unknown fields, and leaves it to the
  // agents that understand it.
  return isMirrorDocument(document) ? { document, isPaused: configs.has(PAUSED) } : undefined
})

/**
 * Returns the id of the current pause, or undefined if the mirror is running. Each pause has a new id, so an unchanged
 * id proves that the mirror was not resumed in between.
 */
export const pauseIn = (configs: Configs): string | undefined => configs.get(PAUSED)

/** Returns whether the mirror has `forward`, has had it, or is about to get it (document/apply.ts). */
export const mayHaveForwarded = (configs: Configs): boolean =>
  configs.has(FORWARDED) || mirrorIn(configs)?.document.forward === true

export const withForwardMark = (configs: Configs): Configs =>
  configs.has(DOCUMENT) ? new Map([...configs, [FORWARDED, "true"]]) : configs

/** Returns the source's cluster id (source-identity.ts). Agents before 0.4.0 drop it when they change the mirror. */
export const clusterIdIn = (configs: Configs): string | undefined => configs.get(CLUSTER_ID)

export const sourceClusterIdOf = (state: Pick<LogState, "configsOf">, name: string): string | undefined =>
  clusterIdIn(state.configsOf(mirrorResource(name)))

export const withClusterId = (configs: Configs, clusterId: string | undefined): Configs =>
  clusterId === undefined ? configs : new Map([...configs, [CLUSTER_ID, clusterId]])

/** Returns the configs that replace `current`. */
export const mirrorConfigs = (
  { accept, ...document }: MirrorDocument,
  pause: string | undefined,
  current: Configs = new Map()
): Configs => {
  const configs = new Map([[DOCUMENT, JSON.stringify(document)]])
  if (accept !== undefined) configs.set(ACCEPT, JSON.stringify(accept))
  if (pause !== undefined) configs.set(PAUSED, pause)
  return withClusterId(mayHaveForwarded(current) ? withForwardMark(configs) : configs, clusterIdIn(current))
}

export const mirrorsOf = (state: Pick<LogState, "configured" | "configsOf">): ReadonlyArray<Mirror> =>
  state
    .configured("broker")
    .filter(({ name }) => name.startsWith(MIRROR_PREFIX) && !name.includes("/", MIRROR_PREFIX.length))
    .flatMap((resource) => mirrorIn(state.configsOf(resource)) ?? [])

/** Returns the topics of the mirror. Only the mirror writes to them. */
export const topicsOfMirror = (state: Pick<LogState, "topics">, name: string): ReturnType<LogState["topics"]> =>
  state.topics().filter((topic) => mirrorNameOf(topic) === name)

/** Returns the topics of the mirror, keyed by their names at the source. */
export const mirrorTopicsBySource = (state: Pick<LogState, "topics">, name: string): ReadonlyMap<string, TopicState> =>
  new Map(topicsOfMirror(state, name).map((topic) => [sourceNameOf(topic), topic]))

export const storedMirrorOf = (state: LogState, name: string): Mirror | undefined =>
  mirrorIn(state.configsOf(mirrorResource(name)))

export const storedDocumentOf = (state: LogState, name: string): MirrorDocument | undefined =>
  storedMirrorOf(state, name)?.document
