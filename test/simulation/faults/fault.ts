/**
 * Faults as data [pure]. A schedule lists faults with their start times and durations. It is a function of the seed,
 * and appears in the trace.
 */
import { type WorkerFault } from "../cluster/workers.ts"
import { type BucketFault } from "../outside/bucket.ts"
import { type DatabaseFault } from "../outside/database.ts"
import { type SourceFault } from "../outside/source/source-faults.ts"
import { type Group } from "../network/links.ts"

/** A placeholder for an agent's name: the sequencer at the start of the fault, or a random agent if there is none. */
export const SEQUENCER = "@sequencer"

export type Fault =
  /** `kill -9`, and a restart at the end. With `vanish`, the machine disappears too, so its peers get no reset. */
  | { readonly kind: "kill"; readonly agent: string; readonly manner: "reset" | "vanish" }
  /** A graceful stop, and a restart at the end. */
  | { readonly kind: "stop"; readonly agent: string }
  /** SIGSTOP, and SIGCONT at the end. */
  | { readonly kind: "freeze"; readonly agent: string }
  /** In every agent, this share of the jobs loses its worker thread. */
  | { readonly kind: "worker-fault"; readonly fault: WorkerFault; readonly chance: number }
  /**
   * A network partition between two groups, in one or both directions. When it heals, `resetShare` of the connections
   * break.
   */
  | {
      readonly kind: "cut"
      readonly from: Group
      readonly to: Group
      readonly ways: "one" | "both"
      readonly resetShare: number
    }
  /** A region, with its database replica and its bucket, is cut off from all other regions. */
  | { readonly kind: "isolate"; readonly region: string }
  | { readonly kind: "slow"; readonly from: Group; readonly to: Group; readonly factor: number }
  /** This share of the agent's connections is reset at once. */
  | { readonly kind: "reset-connections"; readonly agent: string; readonly share: number }
  /** Like `kill` and `freeze`, for a broker of a mirror's source. */
  | { readonly kind: "source-kill"; readonly broker: string; readonly manner: "reset" | "vanish" }
  | { readonly kind: "source-freeze"; readonly broker: string }
  /** This share of the requests at the source has the fault. */
  | { readonly kind: "source-fault"; readonly fault: SourceFault; readonly chance: number }
  /** The wall clock of a host jumps. */
  | { readonly kind: "clock-jump"; readonly agent: string; readonly byMs: number }
  /** The database's clock jumps. */
  | { readonly kind: "database-clock-jump"; readonly byMs: number }
  /** The database's clock is off by `byMs`, and is corrected at the end. */
  | { readonly kind: "database-clock-wrong"; readonly byMs: number }
  | {
      readonly kind: "database-fault"
      readonly fault: DatabaseFault
      readonly chance: number
      readonly caller?: string
      readonly operations?: ReadonlyArray<string>
    }
  /**
   * The database rejects one agent's credentials, denies its appends, or lets its large statements hang while small
   * ones succeed.
   */
  | {
      readonly kind: "database-fails-agent"
      readonly agent: string
      readonly manner: "denied" | "appends-denied" | "large-hang"
    }
  | { readonly kind: "database-away"; readonly manner: "refuse" | "hang" }
  | {
      readonly kind: "bucket-fault"
      readonly bucket: string
      readonly fault: BucketFault
      readonly chance: number
      readonly caller?: string
    }
  | { readonly kind: "bucket-away"; readonly bucket: string; readonly manner: "refuse" | "hang" }
  /** The bucket is replaced permanently by an empty one, or temporarily by another cluster's bucket. */
  | { readonly kind: "bucket-exchanged"; readonly bucket: string; readonly by: "empty" | "foreign" }
  /** A region's agents, bucket and database replica all fail at once. */
  | { readonly kind: "region-dark"; readonly region: string }

export interface ScheduledFault {
  /** The start time, relative to the start of the schedule. */
  readonly atMs: number
  /** 0 for an instantaneous fault. */
  readonly durationMs: number
  readonly fault: Fault
}

export type Schedule = ReadonlyArray<ScheduledFault>

export const faultText = ({ atMs, durationMs, fault }: ScheduledFault): string =>
  `at ${(atMs / 1000).toFixed(3)} s for ${(durationMs / 1000).toFixed(3)} s: ${JSON.stringify(fault)}`
