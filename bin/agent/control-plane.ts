/**
 * The table of cluster commands, which the `meridian` program sends to any agent (core/agent/cluster-commands.ts).
 *
 * The listeners open before the layers that handle these commands have started, and close after those layers have
 * stopped. So the listeners do not call the handlers directly, but through a switch (the "gate") that is open only
 * while the handlers run. While the gate is closed, the agent refuses commands as `unavailable`, and sends no status
 * report to other agents.
 */
import { Context, Effect, Layer } from "effect"
import { type ClusterCommands, reading, unavailable } from "#core/agent/cluster-commands.ts"
import { encodeReport } from "#regions/status/agent-report.ts"
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { RegionCommand, regionTimeoutMs } from "#replication/buckets/region-command.ts"
import { SnapshotCommand, snapshotTimeoutMs } from "#replication/snapshots/snapshot-command.ts"
import { StorageCommand } from "#replication/garbage-collection/storage-command.ts"
import { mirrorTimeoutMs } from "#replication/mirror/command-timeout.ts"
import { auditedMirrorArguments, MirrorCommand } from "#replication/mirror/commands.ts"
import { AgentStatus } from "#replication/status/agent-status.ts"

export class ControlPlane extends Context.Service<
  ControlPlane,
  {
    readonly commands: ClusterCommands
    /** Returns undefined once the agent is stopping. */
    readonly clusterStatus: Effect.Effect<ClusterStatus | undefined>
  }
>()("meridian/bin/agent/ControlPlane") {}

type Command = ClusterCommands[string]
type Handlers = Readonly<Record<"mirror" | "region" | "snapshot" | "storage" | "status", Command>>

/** To add a command, add a row here and a handler to `open` below. `handlers` returns undefined while the gate is closed. */
export const clusterCommandsOf = (handlers: () => Handlers | undefined): ClusterCommands => {
  const gated =
    (name: keyof Handlers): Command =>
    (args, caller) =>
      handlers()?.[name](args, caller) ?? Effect.fail(unavailable("the agent is starting: try again soon"))
  return {
    mirror: Object.assign(reading(gated("mirror"), ["list", "plan", "status", "topics"]), {
      auditedArguments: auditedMirrorArguments,
      timeoutMs: mirrorTimeoutMs
    }),
    region: Object.assign(reading(gated("region"), ["watch", "abandon-preview"]), { timeoutMs: regionTimeoutMs }),
    snapshot: Object.assign(reading(gated("snapshot"), ["list", "show"]), { timeoutMs: snapshotTimeoutMs }),
    storage: reading(gated("storage"), ["status"]),
    status: reading(gated("status"))
  }
}

/**
 * Creates the gate between the listeners and the command handlers. The listeners use `commands` and `report`. The gate
 * is open while the layer `open` is running.
 */
export const makeControlPlaneGate = () => {
  let running: { readonly handlers: Handlers; readonly status: AgentStatus["Service"] } | undefined
  const commands = clusterCommandsOf(() => running?.handlers)
  const open = Effect.gen(function* () {
    const status = yield* AgentStatus
    const handlers: Handlers = {
      mirror: (yield* MirrorCommand).run,
      region: (yield* RegionCommand).run,
      snapshot: (yield* SnapshotCommand).run,
      storage: (yield* StorageCommand).run,
      status: () => status.cluster
    }
    yield* Effect.acquireRelease(
      Effect.sync(() => (running = { handlers, status })),
      () => Effect.sync(() => (running = undefined))
    )
    return { commands, clusterStatus: Effect.suspend(() => running?.status.clusterOverHttp ?? Effect.undefined) }
  })
  return {
    commands,
    report: (): Buffer | undefined => running && encodeReport(running.status.report()),
    open: Layer.effect(ControlPlane, open)
  }
}
