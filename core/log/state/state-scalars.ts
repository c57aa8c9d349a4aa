import { type EpochHolder } from "#core/log/format/effect.ts"
import { type Uuid } from "#core/model/uuid.ts"

/** The scalar fields of a log state, as stored in a checkpoint. */
export interface StateScalars {
  readonly seq: number
  readonly nonce: Uuid
  readonly epoch: number
  readonly timeMs: number
  readonly holder: EpochHolder | undefined
  readonly indexedSeq: number
  readonly indexedAtSeq: number
  readonly residentRuns: number
  readonly clusterId: Uuid | undefined
  readonly nextProducerId: number
  readonly formatLevel: number
  readonly producerTimeMs: number
}
