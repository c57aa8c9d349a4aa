/**
 * The interface between the log engine and the features of the log [pure types]. ../README.md explains it.
 *
 * A feature names its types, and then declares each command, each effect and its state once. The declaration does not
 * compile while a part is missing. The engine finds the declarations in all.ts.
 */
import { type CheckpointVersion } from "../checkpoint/checkpoint-chunks.ts"
import { type EntryReader, type EntryWriter } from "../format/entry-bytes.ts"
import { type Dictionary, type Field } from "../format/field.ts"
import { type BaseOverlay } from "../state/base-overlay.ts"
import { type BaseState } from "../state/base-state.ts"
import { type PartitionLog } from "../state/partition-log.ts"
import { type StateLimits } from "../state/state-size.ts"
import { type NewTopic } from "../state/topic-state.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type CommitEffect, type CommitsOverlay, type SegmentCommitted } from "./segments/format.ts"
import { type GroupCommit, type GroupLogs, type GroupsState, type OffsetsCommitted } from "./groups/group-log.ts"
import { type ArchiveState } from "./archive/setting.ts"
import { type Configured } from "./configs/format.ts"
import { type FeedsOverlay, type FeedsState } from "./feeds/feed-progress.ts"
import { type RunsInlined, type RunsPacked } from "./inline/format.ts"
import { type InlineOverlay, type InlineState } from "./inline/inline-runs.ts"
import { type LateRecordsCarried, type OffsetMapsState } from "./offset-maps/offset-maps.ts"
import { type OwnershipOverlay } from "./ownership/topic-ownership.ts"
import { type PlacementState } from "./placement/topic-moves.ts"
import { type RewriteStepped } from "./rewrites/format.ts"
import { type RewritesOverlay, type RewritesState } from "./rewrites/rewrites.ts"
import { type PutAtRisk, type RisksOverlay, type RisksState } from "./risks/segment-risks.ts"
import { type SnapshotsState } from "./snapshots/snapshots.ts"
import { type TopicCreated, type TopicDeleted } from "./topics/format.ts"
import { type TransactionsState, type TransactionTable } from "./transactions/transaction-table.ts"
import { type ProducerIdsAllocated } from "./producers/producers.ts"
import { type ResultCodec } from "#core/log/format/kinds.ts"

interface Kinded {
  readonly kind: string
}

interface CommandType<Route extends string, Command extends Kinded, Result> {
  readonly route: Route
  readonly command: Command
  readonly result: Result
}

/** A command that any agent sends to the sequencer, or a union of such. It may be delivered more than once. */
export type Sent<Command, Result> = Command extends Kinded ? CommandType<"sent", Command, Result> : never
/** A group coordinator's command. It is decided once, by the sequencer on the same agent and in the same epoch. */
export type Coordinated<Command extends Kinded & { epoch: number }, Result> = CommandType<
  "coordinated",
  Command,
  Result
>
/** A command that goes only to the agent's own sequencer, ahead of the agent's other commands. */
export type Local<Command extends Kinded, Result> = CommandType<"local", Command, Result>
/** A command that only the log itself and a recovery submit. */
export type Internal<Command extends Kinded, Result> = CommandType<"internal", Command, Result>

export interface FeatureTypes {
  readonly commands: CommandType<string, Kinded, unknown>
  readonly effects: Kinded
  /** The fields that the feature adds to the log state. */
  readonly state?: object
  /** Those fields as the rest of an agent sees them. The default is the state, with read-only fields. */
  readonly view?: object
  /** The fields that the feature adds to the overlay, in which the commands of one entry see each other's effects. */
  readonly overlay?: object
}

export type LogFeature<Types extends FeatureTypes> = {
  readonly commands: {
    readonly [Each in Types["commands"] as Each["command"]["kind"]]: CommandKind<Each, ContextOf<Types>>
  }
  readonly effects: {
    readonly [Each in Types["effects"] as Each["kind"]]: EffectKind<Each, StateOf<Types>, OverlayOf<Types>>
  }
  /** Runs before the commands of every entry, and may add effects. */
  readonly beforeCommands?: (context: ContextOf<Types>) => void
  /** Returns true while `beforeCommands` reads state that the overlay does not show. Entries then go one at a time. */
  readonly blocksPipeline?: (state: StateOf<Types>) => boolean
  /** Runs after the effects of every entry have been applied. */
  readonly afterEntry?: (state: StateOf<Types>, effects: ReadonlyArray<SharedEffect>) => void
  /** This field is never set. The engine derives its types from it. */
  readonly types?: Types
} & (Types extends { readonly state: infer State } ? StateParts<State> : unknown) &
  (Types extends { readonly overlay: infer Overlay } ? OverlayParts<Overlay, StateOf<Types>> : unknown)

type Own<Types, Part extends string> = Types extends Readonly<Record<Part, infer Fields>> ? Fields : unknown
type StateOf<Types> = SharedState & Own<Types, "state">
type OverlayOf<Types> = SharedOverlay & Own<Types, "overlay"> & { readonly applied: Readonly<Own<Types, "state">> }
type ContextOf<Types extends FeatureTypes> = DecideContext<Types["effects"], OverlayOf<Types>>

export interface StateParts<State> {
  readonly createState: (base: BaseState) => State
  /** The sections must hold the whole state, or an agent that starts from a checkpoint differs from the others. */
  readonly sections: NonEmpty<Section<unknown, State> | FixedSection<unknown, State>>
}

type NonEmpty<Item> = readonly [Item, ...ReadonlyArray<Item>]

export interface OverlayParts<Overlay, State> {
  /** It runs twice for every entry, so it must copy nothing large. */
  readonly createOverlay: (state: State, base: BaseOverlay) => Overlay
  /** Resets what the overlay counts for one entry, before the overlay is used for the next entry too. */
  readonly beginNextEntry?: (overlay: Overlay) => void
}

export type CommandKind<Type extends FeatureTypes["commands"], Context> = Rules<
  Type["command"],
  Type["result"],
  Context
> &
  (Type["route"] extends "sent"
    ? Wire<Type["command"], Type["result"]>
    : Type["route"] extends "coordinated"
      ? { readonly route: "coordinated"; readonly deposed: Type["result"] }
      : { readonly route: Type["route"] })

export interface Rules<Command, Result, Context> {
  /**
   * Throws AssertionFailed unless the command is well formed. That is a bug in its sender, and must not fail the other
   * commands of the entry. The check therefore covers everything that the codecs and the log state assert.
   */
  readonly check: (command: Command) => void
  /** Returns an upper bound for the encoded size of the command's effects, without transaction markers. */
  readonly bytesMax: (command: Command) => number
  /**
   * Set if the command may write transaction markers. It then reserves room for them, and is subject to back-pressure.
   */
  readonly writesMarkers?: true
  /**
   * Returns whether the command may share the pipeline with other entries (sequencer/lookahead.ts). By default, its entry
   * is the only one in flight. A pipelined command must meet two conditions:
   * - Its rules and the checks of its effects read everything that a pipelined command can change from the overlay.
   * - Its changes to the overlay are the new values, not differences, because the log state changes beneath them.
   */
  readonly isPipelined?: (command: Command, overlay: SharedOverlay) => boolean
  /** Emits the command's effects, and returns its result. It may change the overlay, but never the log state. */
  readonly decide: (context: Context, command: Command) => Result
}

/** How a command and its result travel between agents, which may be of different versions. */
export interface Wire<Command, Result> {
  /** The number must never be reused. */
  readonly number: number
  readonly fields: Field<Omit<Command, "kind">>
  /** A field that was added later. A command that has it is sent under another number, with the field at its end. */
  readonly extension?: {
    [Name in keyof Command]-?: { number: number; name: Name; field: Field<NonNullable<Command[Name]>> }
  }[keyof Command]
  readonly result: ResultCodec<Command, Result>
}

export interface EffectKind<Effect, State, Overlay> {
  /** The number is stored, and must never be reused. Adding a field requires a new kind. */
  readonly number: number
  /** The format level from which the effect may be written. An older agent would stop at it. */
  readonly level: number | ((effect: Effect) => number)
  readonly fields: EffectCodec<Omit<Effect, "kind">>
  /**
   * Throws if the effect is inconsistent with the overlay, and makes the changes to the overlay that later checks need.
   * It runs before the entry is appended and before it is applied. It checks invariants, and repeats no decision.
   */
  readonly check?: (overlay: Overlay, effect: Effect, next: Kinded | undefined) => void
  /** Changes the log state, in the same way on every agent. It must not fail, decide, or read a clock. */
  readonly apply: (state: State, effect: Effect, at: Applying) => void
}

/** A `Field` that may also use the entry's list of the names of bucket sets and buckets. */
export interface EffectCodec<Value> {
  readonly write: (writer: EntryWriter, value: Value, topicIds: Dictionary, names: Dictionary) => void
  readonly read: (reader: EntryReader, topicIds: ReadonlyArray<Uuid>, names: ReadonlyArray<string>) => Value
}

export interface Applying {
  readonly row: LogRow
  /** The index of the effect in the row's entry. */
  readonly index: number
  /** Collects the partitions that receive records. */
  readonly grown: Array<PartitionLog>
  /** Collects the offsets that groups get. */
  readonly groupCommits: Array<GroupCommit>
}

/** What the rules of all commands share while one entry is being decided (sequencer/decide.ts). */
export interface DecideContext<OwnEffect = never, Overlay = SharedOverlay> {
  readonly overlay: Overlay
  /** Adds an effect to the entry. The caller must make the same change to the overlay. */
  readonly emit: (effect: SharedEffect | OwnEffect) => void
  /** The entry's effects so far. The list also has kinds that are not shared. */
  readonly effects: ReadonlyArray<SharedEffect>
  /** The effects of the earlier entries that are still in flight, which `overlay.applied` does not show yet. */
  readonly inFlight: ReadonlyArray<{ readonly effects: ReadonlyArray<SharedEffect> }>
  /** Returns the effect with which an earlier entry committed a segment that the log state remembers. */
  readonly rememberedCommit: (segmentId: Uuid) => CommitEffect | undefined
  readonly nowMs: number
  readonly databaseMs: number
  readonly reportedMs: number
  readonly stateLimits: StateLimits
}

/** One list of the log state in a checkpoint (checkpoint/checkpoint-sections.ts). An empty list is not stored. */
export interface Section<Item = unknown, State = unknown> {
  /** The tag must never be reused. */
  readonly tag: number
  /** The codec. A checkpoint has no list of topic ids, so it must store them with `uuid`, and not with `topic`. */
  readonly items: Pick<Field<ReadonlyArray<Item>>, "read"> & {
    write(...args: Parameters<Field<ReadonlyArray<Item>>["write"]>): void
  }
  /** Returns the items in an order that is the same on every agent. Later entries must not change the result. */
  readonly capture: (state: State) => ReadonlyArray<Item>
  /** Replaces the items in the log state, whose topics have already been restored. It must not fail. */
  restore(state: State, items: ReadonlyArray<Item>): void
}

/** A section from before there were tags. It has a fixed place in the checkpoint, so there can be no new ones. */
export interface FixedSection<Image = unknown, State = unknown> {
  /** The first checkpoint version that has the section, and the section's position among those of that version. */
  readonly version: CheckpointVersion
  readonly position: number
  readonly capture: (state: State) => Image
  write(writer: EntryWriter, image: Image, head: BodyHead<{ readonly topicId: Uuid }>): Generator<void, void>
  readonly read: (reader: EntryReader, head: BodyHead) => Generator<void, Image>
  /** An older checkpoint has no image. It returns the changes that listeners must learn of, as effects. */
  restore(state: State, image: Image | undefined): ReadonlyArray<Kinded> | void
}

/** The live topics of a checkpoint, in their stored order, and the log's time. */
export interface BodyHead<Topic = { readonly created: NewTopic }> {
  readonly topics: ReadonlyArray<Topic>
  readonly timeMs: number
}

/**
 * What the features of the log may use of each other. Transactions, for example, commit the offsets of
 * groups. A feature is listed here only if another feature reads its state, or emits or reads its effects.
 */
export type SharedState = BaseState &
  FeedsState &
  GroupsState &
  InlineState &
  OffsetMapsState &
  PlacementState &
  RewritesState &
  RisksState &
  SnapshotsState &
  TransactionsState

export interface SharedOverlay extends BaseOverlay, ArchiveState, FeedsOverlay, OwnershipOverlay, SnapshotsState {
  readonly applied: SharedState
  readonly carriedOffsets: Map<string, number>
  readonly commits: CommitsOverlay
  readonly groups: GroupLogs
  readonly inline: InlineOverlay
  readonly rewrites: RewritesOverlay
  readonly risks: RisksOverlay
  readonly transactions: TransactionTable
}

export type SharedEffect =
  | Configured
  | LateRecordsCarried
  | OffsetsCommitted
  | ProducerIdsAllocated
  | PutAtRisk
  | RewriteStepped
  | RunsInlined
  | RunsPacked
  | SegmentCommitted
  | TopicCreated
  | TopicDeleted
