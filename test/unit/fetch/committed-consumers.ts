/**
 * Models of how clients apply a fetch response's list of aborted transactions. Each returns the offsets it delivers.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { markerOf } from "#core/records/transaction-marker.ts"

interface Listed {
  readonly producerId: number
  readonly firstOffset: number
}

export interface CommittedResponse {
  readonly records: ReadonlyArray<Buffer>
  readonly aborted?: ReadonlyArray<Listed>
}

/** The models support batches of at most one record. */
const batchesOf = ({ records }: CommittedResponse) => {
  const bytes = Buffer.concat(records)
  const batches = []
  batchHeader.walkBatches(bytes, (at) => {
    if (batchHeader.recordCount(bytes, at) === 0) return
    const isControl = batchHeader.isControl(bytes, at)
    batches.push({
      offset: batchHeader.baseOffset(bytes, at),
      producerId: batchHeader.producerId(bytes, at),
      isControl,
      isAbortMarker: isControl && markerOf(bytes, at) === "aborted"
    })
  })
  return batches
}

/** `takeBegun` removes the transactions that the consumer notices at an offset from the list, and returns them. */
const withActiveSet =
  (takeBegun: (listed: Array<Listed>, offset: number) => ReadonlyArray<Listed>) =>
  (response: CommittedResponse): Array<number> => {
    const listed = [...(response.aborted ?? [])]
    const active = new Set<number>()
    return batchesOf(response).flatMap(({ offset, producerId, isControl, isAbortMarker }) => {
      for (const begun of takeBegun(listed, offset)) active.add(begun.producerId)
      if (isAbortMarker) active.delete(producerId)
      return isControl || active.has(producerId) ? [] : [offset]
    })
  }

/** The Java consumer sorts the list, and notices every transaction that has begun. */
const java = withActiveSet((listed, offset) => {
  listed.sort((left, right) => left.firstOffset - right.firstOffset)
  return listed.splice(0, listed.filter(({ firstOffset }) => firstOffset <= offset).length)
})

/** kafkajs keeps the order of the list, and notices at most one transaction for each record. */
const kafkajs = withActiveSet((listed, offset) => listed.splice(0, listed[0]?.firstOffset <= offset ? 1 : 0))

/** librdkafka and franz-go keep a queue for each producer, and advance it at each abort marker. */
const perProducer = (response: CommittedResponse): Array<number> => {
  const queues = Map.groupBy(response.aborted ?? [], ({ producerId }) => producerId)
  return batchesOf(response).flatMap(({ offset, producerId, isControl, isAbortMarker }) => {
    const isAborted = queues.get(producerId)?.[0]?.firstOffset <= offset
    if (isAborted && isAbortMarker) queues.get(producerId)!.shift()
    return isControl || isAborted ? [] : [offset]
  })
}

export const CONSUMERS = { java, kafkajs, perProducer }
