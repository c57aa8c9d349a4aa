/**
 * Determines which cluster has a group's latest commit, for an offset that was committed here and is not fed yet [pure].
 *
 * Kafka does not report the time of a commit, so the mirror's controller compares both offsets with those that it saw
 * last. The feed's own commits do not count as changes.
 *
 *     changed since then    latest commit
 *     neither               as before
 *     only here             here
 *     only at the source    at the source, or unknown if the commit here followed the previous read
 *     both                  unknown, until the group commits again
 *
 * The order is also unknown without an earlier comparison, as on a new controller. A lower offset at the source may be
 * waiting for the feed, but it may just as well be the newer commit of a group that has returned.
 *
 * The controller waits for a barrier between its read of the source and the comparison. With an outdated log state, it
 * would see the source's change first, and then take an older commit in this cluster for the latest one.
 *
 * A command feeds offsets too, from any agent, and the controller does not see its requests. A command has no earlier
 * comparison, so it changes the source only if the group has members here, or no offset there. It sends only the final
 * translation of a commit. The controller takes such commits from the log, and counts their translations as sent.
 */
import { hasStoredMembers } from "#core/groups/rules/stored-members.ts"
import { type GroupCommit } from "#core/log/features/groups/group-log.ts"
import { type CommittedOffset } from "#core/log/features/groups/group-offsets.ts"
import { type GroupPartition, groupPartitionKeyOf } from "#core/log/features/offset-writes/offset-writes.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { mirrorLimits } from "../limits.ts"
import { isOwnedHere } from "./two-way-topics.ts"

export type Latest = "here" | "source" | "unknown"

export interface Comparison {
  /** The database's time before the source was read. */
  readonly readAtMs: number
  /** Undefined if the source has no offset. */
  readonly there: number | undefined
  /** Undefined unless a client has committed the offset in this cluster. */
  readonly here: LocalCommit | undefined
}

interface LocalCommit extends Pick<CommittedOffset, "offset" | "committedAtMs"> {
  /** The offset that the feed would send now. */
  readonly translated: number
  readonly hasMembers: boolean
  readonly isTwoWay: boolean
}

interface Known extends Comparison {
  readonly latest: Latest
  /** The last offsets that the feed has sent to the source. */
  sent: ReadonlyArray<number>
  /** The offsets in this cluster that a command may have fed. The first one is always kept, because it may be marked. */
  candidates: ReadonlyArray<number>
}

export class CommitOrder {
  readonly #known = new BoundedMap<string, Known>(mirrorLimits.mirrorComparedOffsetsMax)

  compare(place: GroupPartition, read: Comparison): Latest {
    const key = groupPartitionKeyOf(place)
    const before = this.#known.get(key)
    // Two tasks read the source, and their responses can overtake each other.
    const now = before !== undefined && read.readAtMs < before.readAtMs ? { ...before, here: read.here } : read
    const latest = latestOf(before, now)
    // An offset can be marked as fed before a read of the source shows it.
    const sent = before?.sent.slice(now.here === undefined ? -1 : 0) ?? []
    // After a client's commit at the source, a match with an earlier candidate could be that client's reset.
    const keepsCandidates = before !== undefined && (now.there === undefined || !isChanged(before, now.there))
    this.#known.set(key, { ...now, latest, sent, candidates: keepsCandidates ? before.candidates : [] })
    return latest
  }

  /** Must be called with the commits of each entry, after it has been applied. */
  follow(state: LogState, commits: ReadonlyArray<GroupCommit>): void {
    if (this.#known.size === 0) return
    for (const { groupId, offsets } of commits) {
      const group = state.group(groupId)
      const hasMembers = group !== undefined && hasStoredMembers(group.records)
      for (const each of offsets) {
        const known = this.#known.get(groupPartitionKeyOf({ ...each, groupId }))
        if (known === undefined || each.offset < 0) continue
        if (hasMembers || known.there === undefined) known.candidates = withOffset(known.candidates, each.offset, 1)
        // The source has stored a marked offset, and has thereby replaced the earlier ones.
        if (!isOwnedHere(each)) known.candidates = known.candidates.filter((offset) => offset === each.offset)
      }
    }
  }

  /** Returns the offsets in this cluster with which a command may have caused an unexplained change at the source. */
  candidatesFor(place: GroupPartition, there: number | undefined): ReadonlyArray<number> {
    const known = this.#known.get(groupPartitionKeyOf(place))
    return known !== undefined && there !== undefined && isChanged(known, there) ? known.candidates : []
  }

  /** Must be called before the commit is sent, or before the comparison that first finds a command's commit. */
  addSent(place: GroupPartition, offset: number): void {
    const known = this.#known.get(groupPartitionKeyOf(place))
    if (known !== undefined) known.sent = withOffset(known.sent, offset)
  }

  /** Must be called while another agent is the controller, whose commits would look like those of a client. */
  clear(): void {
    this.#known.clear()
  }
}

/** Appends an offset. A full list drops its oldest offset after the first `keptCount`. */
const withOffset = (offsets: ReadonlyArray<number>, offset: number, keptCount: number = 0): ReadonlyArray<number> => {
  if (offsets.includes(offset)) return offsets
  return [...(offsets.length < mirrorLimits.mirrorSentOffsetsKept ? offsets : offsets.toSpliced(keptCount, 1)), offset]
}

const isChanged = (before: Known, there: number): boolean => there !== before.there && !before.sent.includes(there)

/** The source may have changed between its read and such a commit, so a change that the next read finds may be older. */
const isAfterRead = ({ here, readAtMs }: Comparison): boolean =>
  here !== undefined && !here.hasMembers && here.committedAtMs > readAtMs

const latestOf = (before: Known | undefined, { here, there }: Comparison): Latest => {
  if (here === undefined) return "source"
  if (there === undefined || there === here.translated || here.hasMembers) return "here"
  if (before === undefined) return "unknown"
  const isChangedThere = isChanged(before, there)
  if (before.here === undefined || isNewCommit(before.here, here)) return isChangedThere ? "unknown" : "here"
  if (!isChangedThere || before.latest === "source") return before.latest
  if (isAfterRead(before)) return "unknown"
  // Another agent may have fed a provisional translation of the same commit.
  const isProvisional = there >= before.here.translated && there < here.translated
  return isProvisional ? before.latest : "source"
}

/** The first promotion commits old offsets again, which changes only their time. */
const isNewCommit = (before: LocalCommit, now: LocalCommit): boolean =>
  now.offset !== before.offset || (before.isTwoWay && now.committedAtMs !== before.committedAtMs)
