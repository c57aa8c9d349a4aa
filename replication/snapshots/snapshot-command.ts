/** Handles the cluster command `snapshot`, whose actions are `create`, `list`, `show` and `delete`. */
import { Context, Effect, Layer } from "effect"
import { type CommandArguments, type CommandRefused, invalid, unavailable } from "#core/agent/cluster-commands.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { CREATE_MS_MAX, type Created, createSnapshot, type SnapshotCluster } from "./create-snapshot.ts"
import { rangesOf, type SnapshotRanges, type SnapshotSummary, summaryOf } from "./snapshot-report.ts"
import { requireFeature } from "#core/log/require-feature.ts"

export interface SnapshotResponses {
  readonly create: Created
  readonly list: { readonly snapshots: ReadonlyArray<SnapshotSummary> }
  readonly show: SnapshotRanges
  /** A snapshot that does not exist is not an error, because the request may be a retry. */
  readonly delete: { readonly existed: boolean }
}

type Response = SnapshotResponses[keyof SnapshotResponses]

export class SnapshotCommand extends Context.Service<
  SnapshotCommand,
  { readonly run: (args: CommandArguments) => Effect.Effect<Response, CommandRefused> }
>()("meridian/replication/snapshots/SnapshotCommand") {}

export const layer = Layer.effect(
  SnapshotCommand,
  Effect.gen(function* () {
    const cluster = { log: yield* CommitLog, store: yield* MetadataStore }
    return SnapshotCommand.of({ run: (args) => runSnapshotCommand(cluster, args) })
  })
)

export const snapshotTimeoutMs = ({ action }: CommandArguments): number =>
  action === "create" ? CREATE_MS_MAX : agentLimits.clusterCommandMs

const NAME = new RegExp(`^[A-Za-z0-9][A-Za-z0-9._:+-]{0,${logLimits.snapshotNameLengthMax - 1}}$`)
const NAME_RULE = `name: must have 1 to ${logLimits.snapshotNameLengthMax} letters, digits and the characters . _ : + -, and start with a letter or a digit`

export const runSnapshotCommand = Effect.fnUntraced(function* (
  cluster: SnapshotCluster,
  args: CommandArguments
): Effect.fn.Return<Response, CommandRefused> {
  const { log } = cluster
  const { state } = log
  const { action, name } = args
  if (action !== "create" && action !== "list" && action !== "show" && action !== "delete") {
    return yield* invalid("action: must be create, list, show or delete")
  }
  yield* Effect.mapError(log.barrier, unavailable)
  if (action === "list") return { snapshots: state.snapshots.taken.map((each) => summaryOf(state, each)) }
  if (typeof name !== "string" || !NAME.test(name)) return yield* invalid(NAME_RULE)
  const snapshot = state.snapshots.named(name)
  switch (action) {
    case "create":
      // The sequencer may be of an older version, which cannot decode the request.
      yield* Effect.mapError(requireFeature(state, "snapshots", "a snapshot"), invalid)
      return yield* createSnapshot(cluster, name, args)
    case "show":
      if (snapshot !== undefined) return rangesOf(state, snapshot)
      return yield* invalid(`there is no snapshot "${name}": it may have expired (see: meridian snapshot list)`)
    case "delete":
      if (snapshot === undefined) return { existed: false }
      yield* Effect.mapError(log.submit({ kind: "delete-snapshot", snapshotId: snapshot.snapshotId }), unavailable)
      return { existed: true }
  }
})
