/** Logs an agent's start and its orderly stop, and warns if it has too few open files or too little memory. */
import { getHeapStatistics } from "node:v8"
import { Cause, Effect, Exit } from "effect"
import { logStateBytesOf, peakBytesOf } from "#core/config/memory-budgets.ts"
import { type Settings, defaultSettingsOf, settingsTable } from "#core/config/settings.ts"
import { MiB } from "#core/model/byte-units.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Topology, classWritten } from "#regions/topology/topology.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { programLimits } from "../limits.ts"
import { stopRequest } from "../process/process-end.ts"
import { sourceName } from "../process/topology-source.ts"
import { type AgentPlan } from "./agent-plan.ts"

/** Logs the start now, and an orderly stop when the scope closes. The caller reports failures. */
export const logLifecycle = Effect.fnUntraced(function* ({ version, config, zone, roles, topology }: AgentPlan) {
  const startedAtMs = yield* monotonicMs
  yield* logEvent("agent.starting", {
    version,
    node: process.version,
    pid: process.pid,
    cluster: topology.cluster,
    zone,
    roles,
    config: sourceName(config),
    settings: changedSettings(topology)
  })
  yield* warnOfFewFiles(openFilesMax(), topology.settings)
  yield* warnOfLittleMemory(getHeapStatistics().heap_size_limit, topology.settings)
  yield* Effect.addFinalizer((exit) => {
    if (Exit.isSuccess(exit) || !Cause.hasInterruptsOnly(exit.cause)) return Effect.void
    return Effect.flatMap(monotonicMs, (nowMs) => {
      const ranSeconds = Math.round((nowMs - startedAtMs) / 1_000)
      return logEvent("agent.stopped", { askedBy: stopRequest.by ?? "its topology file", ranSeconds })
    })
  })
})

/** Returns the settings that differ from their defaults, by name. */
export const changedSettings = (topology: Topology): Readonly<Record<string, unknown>> => {
  const { settings } = topology
  const defaults = defaultSettingsOf(classWritten(topology))
  const isChanged = (field: keyof Settings): boolean => String(settings[field]) !== String(defaults[field])
  return Object.fromEntries(
    settingsTable.filter(({ field }) => isChanged(field)).map(({ name, field }) => [name, settings[field]])
  )
}

/**
 * Warns if the limit on open files is too low. Each client needs one file descriptor. Further descriptors are needed
 * for buckets, the database, other agents and files.
 */
export const warnOfFewFiles = (openFiles: number, { connectionsMax }: Settings): Effect.Effect<void> => {
  const needed = connectionsMax + programLimits.filesBesideClients
  if (openFiles >= needed) return Effect.void
  return logEvent("agent.file_limit_low", {
    openFiles,
    needed,
    fix: `allow ${needed} (ulimit -n, LimitNOFILE= of systemd, --ulimit nofile= of Docker), or lower max.connections`
  })
}

/**
 * Warns if the budgets do not fit into the memory, or the log state does not fit into V8's heap. V8 derives its limit
 * from the cgroup or the machine, so the limit is too low only if `memory.bytes` or Node's options say otherwise.
 */
export const warnOfLittleMemory = Effect.fnUntraced(function* (heapBytes: number, settings: Settings) {
  const { memoryBytes } = settings
  const needed = peakBytesOf(settings)
  if (needed > memoryBytes) {
    const fix =
      "give the agent more memory, set memory.bytes if it has more, or lower worker.threads, cache.bytes or the other budgets"
    yield* logEvent("agent.memory_low", { memoryBytes, needed, fix })
  }
  const heapNeeded = logStateBytesOf(memoryBytes)
  if (heapBytes < heapNeeded) {
    const fix = `set NODE_OPTIONS=--max-old-space-size=${Math.ceil((2 * heapNeeded) / MiB)}, or lower memory.bytes`
    yield* logEvent("agent.heap_limit_low", { heapBytes, needed: heapNeeded, fix })
  }
})

/** Returns the soft limit on open files, which Node has raised to the hard limit at startup. */
const openFilesMax = (): number => {
  // Without `excludeNetwork`, the process report would make a DNS lookup for the address of every socket.
  Object.assign(process.report, { excludeNetwork: true })
  const report = process.report.getReport() as { readonly userLimits?: { readonly open_files?: { soft: unknown } } }
  const soft = report.userLimits?.open_files?.soft
  return typeof soft === "number" ? soft : Infinity
}
