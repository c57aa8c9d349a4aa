/**
 * All commands that agents submit to a shard's log, and their results [pure]. The features declare them.
 *
 * Commands are plain data, because they are sent to the sequencer (command-bytes.ts). The sequencer turns them into
 * effects (effect.ts), which it writes to an entry. A result is returned only after that entry is confirmed. This also
 * applies to a rejection, which could be wrong if it was decided on a stale log state.
 */
import { type DecideContext, type Rules } from "../features/feature.ts"
import { type AllTypes, collectKinds } from "../features/registry.ts"
import { logLimits } from "../limits.ts"
import { assert } from "#core/model/assert.ts"
import { portLimits } from "#core/ports/limits.ts"

type CommandTypes = AllTypes["commands"]
type CommandsOn<Route> = Extract<CommandTypes, { readonly route: Route }>["command"]
type ResultByKind = { readonly [Each in CommandTypes as Each["command"]["kind"]]: Each["result"] }

export type Command = CommandTypes["command"]
export type ResultOf<C extends Command> = ResultByKind[C["kind"]]
export type CommandResult = ResultOf<Command>

/** The commands that the rest of an agent can submit to the log. See features/feature.ts for the routes. */
export type SubmittableCommand = CommandsOn<"sent" | "coordinated" | "local">
export type SentCommand = CommandsOn<"sent">
export type GroupCommand = CommandsOn<"coordinated">

interface AnyCommandKind extends Rules<Command, CommandResult, DecideContext> {
  readonly kind: Command["kind"]
  /** A sent command has its `Wire` instead. */
  readonly route?: "coordinated" | "local" | "internal"
  readonly deposed?: ResultOf<GroupCommand>
}

export const COMMAND_KINDS = collectKinds<Command["kind"], AnyCommandKind>("commands")

export const isGroupCommand = (command: Command): command is GroupCommand =>
  COMMAND_KINDS[command.kind].route === "coordinated"

export const isLocalCommand = (command: Command): command is CommandsOn<"local"> =>
  COMMAND_KINDS[command.kind].route === "local"

/** Returns the result for a coordinator whose epoch has ended. */
export const deposedResultFor = ({ kind }: GroupCommand): ResultOf<GroupCommand> => COMMAND_KINDS[kind].deposed!

export const mayWriteMarkers = ({ kind }: Command): boolean => COMMAND_KINDS[kind].writesMarkers === true

/** Returns an upper bound for the encoded size of the command's effects. */
export const commandBytesMax = (command: Command): number => COMMAND_KINDS[command.kind].bytesMax(command)

/**
 * The size of an entry without the effects of its commands: version, dictionary counts, checksum, the effects that
 * advance the clocks and settle a snapshot, and a margin.
 */
const ENTRY_BASE_BYTES = 64

/** Returns an upper bound for the size of an entry, given the sum of `commandBytesMax` over its commands. */
export const entryBytesMaxOf = (commandsBytesMax: number): number => ENTRY_BASE_BYTES + commandsBytesMax

/**
 * The maximum size of all transaction markers in one entry. `commandBytesMax` does not include them. A marker takes 78
 * bytes, its description as a run with its topic id takes at most 72, and its share of an effect takes at most 16.
 */
export const MARKERS_BYTES_MAX = logLimits.markersPerEntry * (78 + 72 + 16)
assert(
  MARKERS_BYTES_MAX < portLimits.entryBytesMax / 2,
  "an entry must have room for markers and for any other command"
)

/** Throws AssertionFailed unless the command is valid and fits into an entry. */
export const assertCommand = (command: Command): void => {
  assert(entryBytesMaxOf(commandBytesMax(command)) <= portLimits.entryBytesMax, "a command must fit into one entry")
  COMMAND_KINDS[command.kind].check(command)
}

/** Marks a command whose earlier delivery may have taken effect. */
export const asResent = <C extends SentCommand>(command: C): C => {
  if (command.kind === "conditional") return { ...command, command: asResent(command.command) }
  return "mayBeDone" in command ? { ...command, mayBeDone: true } : command
}
