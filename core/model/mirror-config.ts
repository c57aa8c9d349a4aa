/**
 * Stores the ownership of a topic (ownership.ts) in its configs [pure]. Released agents read and write the same configs,
 * so their names and values must not change. Only this file and tests may use the names.
 */
import { numbersIn, numbersText } from "./number-list.ts"
import { type Hold, LOCAL, type MirrorLink, type TopicOwnership } from "./ownership.ts"

type Configs = ReadonlyMap<string, string>
/** An undefined or empty value means that the config is absent. */
type Values = Readonly<Record<string, string | undefined>>

export const MIRROR_CONFIG = "meridian.mirror"
export const MIRROR_SOURCE_ID_CONFIG = "meridian.mirror.source.id"
const MIRROR_SOURCE_NAME_CONFIG = "meridian.mirror.source.name"
const MIRROR_START_CONFIG = "meridian.mirror.start"
const MIRROR_DIVERGED_CONFIG = "meridian.mirror.diverged"
const MIRROR_CREATED_CONFIG = "meridian.mirror.created"
const MIRROR_UNVERIFIED_CONFIG = "meridian.mirror.unverified"
const MIRROR_TRANSACTIONAL_CONFIG = "meridian.mirror.transactional"
const MIRROR_DRAINING_CONFIG = "meridian.mirror.draining.until"
export const MIRROR_SEALED_CONFIG = "meridian.mirror.sealed"
export const MIRROR_HOLD_CONFIG = "meridian.mirror.hold"
const MIRROR_LIFTED_CONFIG = "meridian.mirror.lifted"
export const MIRROR_TERM_CONFIG = "meridian.mirror.term"
export const MIRROR_RESUMED_CONFIG = "meridian.mirror.resumed"
export const MIRROR_SHIFT_CONFIG = "meridian.mirror.shift"

export const SEALED_DRAINED = "drained"

/** The state `unconfirmed` is stored as a hold that never expires. Its id is this prefix and the mirror's name. */
const UNCONFIRMED = "recovered/"

/** Returns whether the config is part of the ownership, and not one of the topic's settings. */
export const isMirrorConfig = (name: string): boolean => name.startsWith(MIRROR_CONFIG)

export const decodeOwnership = (configs: Configs): TopicOwnership => {
  const hold = decodeHold(configs)
  if (!configs.has(MIRROR_CONFIG)) {
    if (hold === undefined) return LOCAL
    return hold.id.startsWith(UNCONFIRMED)
      ? { kind: "unconfirmed", mirror: hold.id.slice(UNCONFIRMED.length) }
      : { kind: "returning", hold }
  }
  const [link, seal] = [decodeLink(configs), configs.get(MIRROR_SEALED_CONFIG)]
  if (seal !== undefined) return { kind: "sealed", link, hold, isDrained: seal === SEALED_DRAINED }
  return hold === undefined ? { kind: "mirrored", link } : { kind: "promoting", link, hold }
}

/** Returns the configs with another ownership. A mirror topic keeps the mirror configs that a later version has added. */
export const withOwnership = (configs: Configs, state: TopicOwnership): Configs => {
  const changed = new Map([...configs].filter(([name]) => "link" in state || !isMirrorConfig(name)))
  const values: Values = {
    ...("link" in state && encodeLink(state.link)),
    [MIRROR_HOLD_CONFIG]: encodeHold(state),
    [MIRROR_SEALED_CONFIG]: state.kind === "sealed" ? (state.isDrained ? SEALED_DRAINED : "true") : undefined
  }
  for (const [name, value = ""] of Object.entries(values)) {
    if (value === "") changed.delete(name)
    else changed.set(name, value)
  }
  return changed
}

const decodeHold = (configs: Configs): Hold | undefined => {
  const [untilMs, id] = configs.get(MIRROR_HOLD_CONFIG)?.split(" ") ?? []
  return id === undefined ? undefined : { id, untilMs: Number(untilMs) }
}

const encodeHold = (state: TopicOwnership): string | undefined => {
  if (state.kind === "unconfirmed") return `Infinity ${UNCONFIRMED}${state.mirror}`
  return "hold" in state && state.hold !== undefined ? `${state.hold.untilMs} ${state.hold.id}` : undefined
}

const decodeLink = (configs: Configs): MirrorLink => ({
  mirror: configs.get(MIRROR_CONFIG)!,
  sourceTopic: configs.get(MIRROR_SOURCE_NAME_CONFIG),
  sourceTopicId: configs.get(MIRROR_SOURCE_ID_CONFIG),
  createdAtMs: numberIn(configs.get(MIRROR_CREATED_CONFIG)),
  startOffsets: numbersIn(configs.get(MIRROR_START_CONFIG)),
  term: numberIn(configs.get(MIRROR_TERM_CONFIG)) ?? 0,
  termStarts: numbersIn(configs.get(MIRROR_RESUMED_CONFIG)),
  shifts: numbersIn(configs.get(MIRROR_SHIFT_CONFIG)),
  diverged: numbersIn(configs.get(MIRROR_DIVERGED_CONFIG)),
  unverifiedEnds: numbersIn(configs.get(MIRROR_UNVERIFIED_CONFIG)),
  isTransactional: configs.has(MIRROR_TRANSACTIONAL_CONFIG),
  drainingUntilMs: numberIn(configs.get(MIRROR_DRAINING_CONFIG)),
  fence: configs.get(MIRROR_LIFTED_CONFIG)
})

const encodeLink = (link: MirrorLink): Values => ({
  [MIRROR_CONFIG]: link.mirror,
  [MIRROR_SOURCE_NAME_CONFIG]: link.sourceTopic,
  [MIRROR_SOURCE_ID_CONFIG]: link.sourceTopicId,
  [MIRROR_CREATED_CONFIG]: link.createdAtMs?.toString(),
  [MIRROR_START_CONFIG]: unlessAllZero(link.startOffsets),
  [MIRROR_TERM_CONFIG]: link.term > 0 ? String(link.term) : undefined,
  [MIRROR_RESUMED_CONFIG]: numbersText(link.termStarts),
  [MIRROR_SHIFT_CONFIG]: numbersText(link.shifts),
  [MIRROR_DIVERGED_CONFIG]: numbersText(link.diverged),
  [MIRROR_UNVERIFIED_CONFIG]: unlessAllZero(link.unverifiedEnds),
  [MIRROR_TRANSACTIONAL_CONFIG]: link.isTransactional ? "true" : undefined,
  [MIRROR_DRAINING_CONFIG]: link.drainingUntilMs?.toString(),
  [MIRROR_LIFTED_CONFIG]: link.fence
})

const numberIn = (text: string | undefined): number | undefined => (text === undefined ? undefined : Number(text))

const unlessAllZero = (offsets: ReadonlyArray<number>): string | undefined =>
  offsets.some((offset) => offset > 0) ? numbersText(offsets) : undefined

/**
 * The client host by which the coordinator recognizes a mirror's commits. No real client can have this host, because it
 * is not an address.
 */
export const MIRROR_CLIENT_HOST = "/mirror"
