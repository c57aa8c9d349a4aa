/**
 * The write quorums that the log has defined, and which of them are valid for each segment.
 *
 * An agent uses the members that it has applied, and an outage can delay that for any length of time. A segment
 * therefore needs the quorum that its author had applied at the first PUT, or a later one. Later quorums occur because
 * packs are retried, and because another agent seals the outputs of a rewrite.
 */
import { type QuorumTruth } from "./truth.ts"

interface Change {
  readonly seq: number
  readonly atMs: number
  readonly quorum: QuorumTruth
}

export interface Author {
  readonly startedAtMs: number
  /** Undefined while the agent starts. Before it writes, it applies at least the entries that preceded its start. */
  readonly appliedSeq: number | undefined
}

export class QuorumHistory {
  readonly #changes: Array<Change>
  /** For each segment key, the index of the last change that the author had applied. */
  readonly #known = new Map<string, number>()

  /** The quorum of the topology file applies until the log lists members. */
  constructor(declared: QuorumTruth) {
    this.#changes = [{ seq: 0, atMs: -Infinity, quorum: declared }]
  }

  changed(members: ReadonlyArray<string>, entry: Omit<Change, "quorum">): void {
    const writes = Math.floor(members.length / 2) + 1
    this.#changes.push({ ...entry, quorum: { writes, counts: (bucket) => members.includes(bucket) } })
  }

  putting(key: string, { startedAtMs, appliedSeq }: Author): void {
    if (this.#known.has(key)) return
    const isKnown = ({ seq, atMs }: Change): boolean => atMs < startedAtMs || seq <= (appliedSeq ?? 0)
    this.#known.set(key, this.#changes.findLastIndex(isKnown))
  }

  validFor(key: string): ReadonlyArray<QuorumTruth> {
    return this.#changes.slice(this.#known.get(key) ?? -1).map(({ quorum }) => quorum)
  }

  /** Whether the author had applied the change in the entry with this seq. */
  wasKnown(key: string, seq: number): boolean {
    return this.#changes.at(this.#known.get(key) ?? -1)!.seq >= seq
  }
}
