/** The command and the effect that allocate producer ids [pure types]. */

/** Reserves limits.producerIdBlock producer ids for the sender. */
export interface AllocateProducerIds {
  readonly kind: "allocate-producer-ids"
}

export interface ProducerIdBlock {
  readonly first: number
  readonly count: number
}

export interface ProducerIdsAllocated extends ProducerIdBlock {
  readonly kind: "producer-ids-allocated"
}
