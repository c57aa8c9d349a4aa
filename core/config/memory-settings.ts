/** The setting for an agent's memory, and the budgets of repair [pure]. They are part of SETTINGS (settings.ts). */
import { GiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { configLimits } from "./limits.ts"
import { BASE_MEMORY_BYTES } from "./memory-budgets.ts"
import { integer } from "./setting.ts"

export const MEMORY_SETTINGS = {
  memoryBytes: integer({
    name: "memory.bytes",
    unit: "bytes",
    defaultValue: BASE_MEMORY_BYTES,
    isDetected: true,
    min: configLimits.memoryBytesMin,
    max: 65_536 * GiB,
    doc:
      "The memory that the agent's process may use. The defaults of the budgets and caches are derived from it. The " +
      "default is the memory limit of the process's cgroup (its container). Without a limit, the default is a " +
      "quarter of the machine's memory, but at least 1 GiB and at most 2 GiB."
  })
} as const

export const REPAIR_SETTINGS = {
  lateCopyBytes: integer({
    name: "late.copy.bytes",
    unit: "bytes",
    defaultValue: limits.lateCopyBytes,
    min: 1 * MiB,
    max: 16 * GiB,
    doc:
      "The memory for PUTs that are still running after their segment has reached its quorum. Above it, the agent " +
      "cancels the oldest of these PUTs, and repair writes that copy later. The same amount is allowed for segments of " +
      "`async` topics that have not reached their quorum. Above that, the writes of these topics wait for a quorum."
  }),
  repairBytesPerSecond: integer({
    name: "repair.bytes.per.second",
    unit: "bytes",
    defaultValue: limits.repairBytesPerSecond,
    min: 1 * MiB,
    max: 4 * GiB,
    doc: "The maximum rate at which one agent reads segments for repair. The scrub has its own limit of the same size."
  }),
  repairBytesInFlight: integer({
    name: "repair.bytes.in.flight",
    unit: "bytes",
    defaultValue: limits.repairBytesInFlight,
    min: 1 * MiB,
    max: 16 * GiB,
    doc:
      "The memory for the segments that one agent is repairing. A larger segment is repaired alone. The scrub has " +
      "its own budget of the same size."
  })
} as const
