/**
 * The state machine that decides which cluster owns a topic name [pure]. The owner is the one cluster that orders and
 * acknowledges the name's writes. replication/mirror/README.md has the diagram, and mirror-config.ts the stored format.
 *
 * Invariants:
 * - Ownership belongs to the name. The deletion of a topic or a mirror never moves a name from the source to this cluster.
 * - Only a log entry changes the state. A deadline tells agents when to submit that entry, so no decision about the
 *   owner depends on a clock.
 */
import { INLINE_CONFIG, pinIn, PLACEMENT_CONFIG } from "./topic-placement.ts"

export type Ownership = Vacancy | TopicOwnership

/** The states of a name that has no topic in this cluster. */
export type Vacancy = FreeName | Reservation | RetiredName

/** What a name keeps of its deleted topic, for the next topic to inherit (restrictions.ts). */
export interface Legacy {
  /** Set only for a mirror topic. A later copy of that source topic inherits under any name. */
  readonly sourceTopic?: string | undefined
  /** Only a reservation keeps a placement that is not a pin. */
  readonly placement?: string | undefined
  /** `false` if the topic had opted out of inline writes. */
  readonly inline?: string | undefined
}

/** Any creation may take the name. `name` is set if the name keeps a restriction. */
export interface FreeName extends Legacy {
  readonly kind: "free"
  readonly name?: string
}

/** The states of a name that has a topic. */
export type TopicOwnership =
  /** The source owns the topic. Writes are forwarded or refused. */
  | { readonly kind: "mirrored"; readonly link: MirrorLink }
  /** A promotion holds the forwarded writes while the last records are copied. */
  | { readonly kind: "promoting"; readonly link: MirrorLink; readonly hold: Hold }
  /**
   * Mirroring has ended permanently, and the log accepts only the markers that abort open transactions. `isDrained`
   * means that all acknowledged forwarded writes were copied under the hold.
   */
  | { readonly kind: "sealed"; readonly link: MirrorLink; readonly hold: Hold | undefined; readonly isDrained: boolean }
  /** This cluster owns the topic, which is an ordinary or a promoted one. */
  | { readonly kind: "local" }
  /** A rollback holds the writes while the last records are fed to the source. */
  | { readonly kind: "returning"; readonly hold: Hold }
  /** Lost log entries may have changed the owner. Writes are refused until an operator confirms it. */
  | { readonly kind: "unconfirmed"; readonly mirror: string }

/** The source owns the name, and only its mirror may create the topic. */
export interface Reservation extends Legacy {
  readonly kind: "reserved"
  readonly name: string
  readonly mirror: string
}

/**
 * The name was reserved when its mirror was deleted. The source may still have the topic, and its producers may still
 * be retrying here, so the name is never created automatically.
 */
export interface RetiredName extends Legacy {
  readonly kind: "retired"
  readonly name: string
}

/** A pause of all writes to a topic, during which its owner can change. */
export interface Hold {
  /** Every hold has a new id, so an unchanged id proves that no write was admitted in between. */
  readonly id: string
  /** The time, by the database's clock, after which any agent lifts the hold. */
  readonly untilMs: number
}

/** One number for each partition. A partition without an entry has the value 0. */
type ByPartition = ReadonlyArray<number>

/** How a mirror topic relates to its source topic. Only the fields of `LinkNotes` change during a term. */
export interface MirrorLink extends LinkNotes {
  readonly mirror: string
  /** The topic's name at the source, if it differs. */
  readonly sourceTopic: string | undefined
  /** The start of the term, by the database's clock. Older versions did not record it. */
  readonly createdAtMs: number | undefined
  /** The offsets at which mirroring started. Later records that the mirror topic lacks have been lost. */
  readonly startOffsets: ByPartition
  /** The number of rollbacks of the topic. */
  readonly term: number
  /** The offsets at which the last rollback resumed mirroring. */
  readonly termStarts: ByPartition
  /** This cluster's offset minus the source's, for the records since the last rollback. */
  readonly shifts: ByPartition
}

export interface LinkNotes {
  /** The topic's id at the source, if known. If the source reports another id, its topic was recreated. */
  readonly sourceTopicId: string | undefined
  /** The partitions whose mirroring has stopped, because the source no longer has the history that was copied. */
  readonly diverged: ReadonlyArray<number>
  /** The offsets below which the mirror may have missed a tombstone (replication/mirror/copy/missed-tombstones.ts). */
  readonly unverifiedEnds: ByPartition
  /** Whether the mirror has copied transactional batches. */
  readonly isTransactional: boolean
  /** Until this time, by the database's clock, refused writes get a retriable error, because a promotion has started. */
  readonly drainingUntilMs: number | undefined
  /** A new value makes the sequencer reject the delayed commands of earlier promotions, which compare the whole state. */
  readonly fence: string | undefined
}

export const FREE: FreeName = { kind: "free" }
export const LOCAL = { kind: "local" } as const

export const newLink = (fields: Pick<MirrorLink, "mirror"> & Partial<MirrorLink>): MirrorLink => ({
  sourceTopic: undefined,
  sourceTopicId: undefined,
  createdAtMs: undefined,
  startOffsets: [],
  term: 0,
  termStarts: [],
  shifts: [],
  diverged: [],
  unverifiedEnds: [],
  isTransactional: false,
  drainingUntilMs: undefined,
  fence: undefined,
  ...fields
})

export const linkIn = (state: Ownership): MirrorLink | undefined => ("link" in state ? state.link : undefined)

/** Returns whether a rollback or a recovery has stopped the writes to a topic that is not a mirror topic. */
export const isSuspended = ({ kind }: Ownership): boolean => kind === "returning" || kind === "unconfirmed"

export type OwnershipEvent =
  | { readonly kind: "note"; readonly notes: Partial<LinkNotes> }
  | { readonly kind: "hold"; readonly hold: Hold }
  | { readonly kind: "lift" }
  | { readonly kind: "seal"; readonly isDrained: boolean }
  | { readonly kind: "release" }
  | { readonly kind: "roll-back"; readonly link: MirrorLink }
  /** A recovery finds that this cluster has owned the topic, but may no longer do so. */
  | { readonly kind: "recover"; readonly mirror: string }
  | { readonly kind: "confirm" }

/** Returns the state after the event, or undefined if the event is not legal in this state. */
export const transition = (state: TopicOwnership, event: OwnershipEvent): TopicOwnership | undefined => {
  switch (event.kind) {
    case "note":
      return "link" in state ? { ...state, link: { ...state.link, ...event.notes } } : undefined
    case "hold":
      return withHold(state, event.hold)
    case "lift":
      return withoutHold(state)
    case "seal":
      return withSeal(state, event.isDrained)
    case "release":
      return state.kind === "sealed" ? LOCAL : undefined
    case "roll-back":
      return state.kind === "returning" ? { kind: "mirrored", link: event.link } : undefined
    case "recover":
      return { kind: "unconfirmed", mirror: event.mirror }
    case "confirm":
      return state.kind === "unconfirmed" ? LOCAL : undefined
  }
}

const withHold = (state: TopicOwnership, hold: Hold): TopicOwnership | undefined => {
  if (state.kind === "local") return { kind: "returning", hold }
  return state.kind === "mirrored" ? { kind: "promoting", link: state.link, hold } : undefined
}

const withoutHold = (state: TopicOwnership): TopicOwnership | undefined => {
  if (state.kind === "returning") return LOCAL
  // Without a new fence, the state would be the same as before the hold. A late duplicate of the command that placed
  // the hold could then restore it, after writes have been forwarded.
  return state.kind === "promoting" ? { kind: "mirrored", link: { ...state.link, fence: state.hold.id } } : undefined
}

const withSeal = (state: TopicOwnership, isDrained: boolean): TopicOwnership | undefined => {
  if (state.kind === "promoting") return { ...state, kind: "sealed", isDrained }
  return state.kind === "mirrored" && !isDrained ? { ...state, kind: "sealed", hold: undefined, isDrained } : undefined
}

type NamedLegacy = Legacy & { readonly name: string }

/** Returns the state of a name after its topic is deleted. */
export const afterDeletion = (state: TopicOwnership, deleted: NamedLegacy): Vacancy => {
  if (state.kind === "unconfirmed") return { ...deleted, kind: "reserved", mirror: state.mirror }
  if (!("link" in state)) return asFree(deleted)
  const { mirror, sourceTopic = deleted.name } = state.link
  return { ...deleted, kind: "reserved", mirror, sourceTopic }
}

/** Returns the restrictions as topic configs. Another placement than a pin would override a pinned default. */
export const restrictionsOf = ({ placement, inline }: Legacy): ReadonlyMap<string, string> =>
  new Map(
    Object.entries({ [INLINE_CONFIG]: inline, [PLACEMENT_CONFIG]: pinIn(placement) }).filter(
      (config): config is [string, string] => config[1] !== undefined
    )
  )

export const asFree = ({ name, placement, inline }: NamedLegacy): FreeName =>
  restrictionsOf({ placement, inline }).size === 0 ? FREE : { kind: "free", name, placement: pinIn(placement), inline }

export const asRetired = ({ name, sourceTopic, placement, inline }: NamedLegacy): RetiredName =>
  restrictionsOf({ placement, inline }).size === 0
    ? { kind: "retired", name }
    : { kind: "retired", name, sourceTopic, placement: pinIn(placement), inline }

/** Returns whether a topic may be created or undeleted under the name, with `first` as its state. */
export const admits = (state: Vacancy, first: TopicOwnership): boolean =>
  state.kind !== "reserved" || linkIn(first)?.mirror === state.mirror
