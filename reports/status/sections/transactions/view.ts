/** The open transactions, and the partition that they block most [pure]. */
import { agoText, countText, durationText, plural } from "#core/model/text/formatting.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { countCell } from "../../cell.ts"
import { note, onPage, type SectionView, table } from "../../view.ts"

export interface TransactionsFields {
  readonly transactions: TransactionsStatus
}

export interface TransactionsStatus {
  /** Always true. Scripts read this field. */
  readonly isEnabled: boolean
  readonly transactionalIds: number
  /** The two rates and `timeouts` are null if the sequencer has not reported them. */
  readonly committedPerSecond: number | null
  readonly abortedPerSecond: number | null
  /** The number of transactions that the responding agents have aborted for a timeout since they started. */
  readonly timeouts: number | null
  /** `shown` has the oldest open transactions, oldest first. */
  readonly open: Shortened<OpenTransactionStatus>
  /** The partition whose last stable offset lags most. Null if no partition has records of an open transaction. */
  readonly stableOffsetLag: StableOffsetLag | null
}

export interface OpenTransactionStatus {
  /** An id of more than 256 bytes is truncated. */
  readonly transactionalId: string
  readonly since: string
  readonly timeoutMs: number
  /** The number of partitions in the transaction. */
  readonly partitions: number
}

export interface StableOffsetLag {
  readonly topic: string
  readonly partition: number
  /** A read_committed consumer reads only the records below this offset. */
  readonly lastStableOffset: number
  /** The high watermark. */
  readonly endOffset: number
  readonly lag: number
  /** The id whose transaction blocks the partition. It is null in a mirror topic, whose producers use the source. */
  readonly transactionalId: string | null
}

const LABEL = "transactions"

export const section: SectionView<TransactionsFields> = {
  title: "Transactions",
  position: 100,
  view: ({ transactions, time }) => {
    const summary = note(LABEL, ...summaryOf(transactions, time))
    if (transactions.transactionalIds === 0 && transactions.stableOffsetLag === null) return [onPage(summary)]
    const open = table(transactions.open, {
      nameOf: ({ transactionalId }) => transactionalId,
      columns: [
        { head: "transactional id", kind: "name", cell: ({ transactionalId }) => transactionalId },
        { head: "open for", kind: "number", cell: ({ since }) => agoText(since, time) },
        { head: "timeout", kind: "number", isOptional: true, cell: ({ timeoutMs }) => durationText(timeoutMs) },
        { head: "partitions", kind: "number", isOptional: true, cell: ({ partitions }) => countCell(partitions) }
      ]
    })
    return [summary, onPage(open)]
  }
}

const summaryOf = (transactions: TransactionsStatus, now: string): ReadonlyArray<string> => {
  const { transactionalIds, committedPerSecond, abortedPerSecond, timeouts, open, stableOffsetLag: lag } = transactions
  const [oldest] = open.shown
  const blocker = lag?.transactionalId ? `, because of "${lag.transactionalId}"` : ""
  const activity =
    committedPerSecond === null || abortedPerSecond === null || timeouts === null
      ? "commits, aborts and timeouts are unknown"
      : `${countText(committedPerSecond)} commits/s, ${countText(abortedPerSecond)} aborts/s, ${plural(timeouts, "timeout")}`
  return [
    `${open.total} open, ${plural(transactionalIds, "transactional id")}, ${activity}`,
    oldest && `the oldest has been open for ${agoText(oldest.since, now)}: "${oldest.transactionalId}"`,
    lag &&
      `the last stable offset lags most in ${lag.topic}-${lag.partition}, by ${plural(lag.lag, "offset")}${blocker}`
  ].filter((text) => typeof text === "string")
}
