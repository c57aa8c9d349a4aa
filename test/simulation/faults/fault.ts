/**
 * Faults as data [pure]: what may go wrong, for how long. A schedule is a list of them; it is a function of the seed, and the
 * trace shows it.
 */
import { type WorkerFault } from "../cluster/workers.ts"
import { type BucketFault } from "../outside/bucket.ts"
import { type DatabaseFault } from "../outside/database.ts"
import { type SourceFault } from "../outside/source/source-faults.ts"
import { type Group } from "../network/links.ts"

/** As an agent's name: whoever sequences when the fault begins; any agent where nobody does. */
export const SEQUENCER = "@sequencer"

export type Fault =
  /** kill -9, and started again at the end. `vanish`: with its machine, so that its peers are not told. */
  | { readonly kind: "kill"; readonly agent: string; readonly manner: "reset" | "vanish" }
  /** An orderly stop, and started again at the end. */
  | { readonly kind: "stop"; readonly agent: string }
  /** SIGSTOP, and SIGCONT at the end. */
  | { readonly kind: "freeze"; readonly agent: string }
  /** In every agent, this share of the jobs loses its worker thread. */
  | { readonly kind: "worker-fault"; readonly fault: WorkerFault; readonly chance: number }
  /** Nothing gets from one group to the other; `both` ways or one. Where it heals, connections may turn out to be broken. */
  | {
      readonly kind: "cut"
      readonly from: Group
      readonly to: Group
      readonly ways: "one" | "both"
      readonly resetShare: number
    }
  /** A region is cut from all others: its database replica and its bucket too. */
  | { readonly kind: "isolate"; readonly region: string }
  | { readonly kind: "slow"; readonly from: Group; readonly to: Group; readonly factor: number }
  /** Connections of the agent break, now. */
  | { readonly kind: "reset-connections"; readonly agent: string; readonly share: number }
  /** A broker of a mirror's source: as `kill` and `freeze`. */
  | { readonly kind: "source-kill"; readonly broker: string; readonly manner: "reset" | "vanish" }
  | { readonly kind: "source-freeze"; readonly broker: string }
  /** This share of the requests at the source has the fault. */
  | { readonly kind: "source-fault"; readonly fault: SourceFault; readonly chance: number }
  /** The wall clock of a host is set, now. */
  | { readonly kind: "clock-jump"; readonly agent: string; readonly byMs: number }
  /** As above, of the database. */
  | { readonly kind: "database-clock-jump"; readonly byMs: number }
  /** The database's clock is wrong by so much, and right again at the end. */
  | { readonly kind: "database-clock-wrong"; readonly byMs: number }
  | {
      readonly kind: "database-fault"
      readonly fault: DatabaseFault
      readonly chance: number
      readonly caller?: string
      readonly operations?: ReadonlyArray<string>
    }
  /**
   * One agent's password or certificate is taken no more, or it has lost the right to append, or its large statements hang while
   * small ones pass.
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
  /** An empty bucket takes its place for good, or another cluster's for a while. */
  | { readonly kind: "bucket-exchanged"; readonly bucket: string; readonly by: "empty" | "foreign" }
  /** Everything in a region is gone at once: agents, bucket, database replica. */
  | { readonly kind: "region-dark"; readonly region: string }

export interface ScheduledFault {
  /** After the beginning of the faults. */
  readonly atMs: number
  /** 0 where it is over at once. */
  readonly durationMs: number
  readonly fault: Fault
}

export type Schedule = ReadonlyArray<ScheduledFault>

export const faultText = ({ atMs, durationMs, fault }: ScheduledFault): string =>
  `at ${(atMs / 1000).toFixed(3)} s for ${(durationMs / 1000).toFixed(3)} s: ${JSON.stringify(fault)}`
