/**
 * Reads the groups of a mirror's source that the document selects, with their committed offsets in the given topics.
 */
import { Effect } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import {
  type GroupOffsets,
  type ListedGroup,
  listGroups,
  fetchGroupOffsets,
  type OffsetOptions,
  PENDING_OFFSET
} from "#core/client/admin/groups.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import { type OffsetWritesView } from "#core/log/features/offset-writes/offset-writes.ts"
import { mirrorLimits } from "../limits.ts"
import { type SourceRead } from "../offsets/sent-offsets.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { isIncluded } from "../document/topic-patterns.ts"

export const NO_GROUPS = "committed offsets of groups, because the source does not support ListGroups"

export interface SourceGroup extends ListedGroup {
  readonly offsets: GroupOffsets
}

export interface SourceGroups extends SourceRead {
  /** False if the source does not support listing its groups. */
  readonly areListed: boolean
  /** The mirror's writes that were listed before the read. Another agent may undo and end one of them after it. */
  readonly writesBefore: OffsetWritesView
  /** The ids of all groups, including those that the document does not select. */
  readonly all: ReadonlyArray<string>
  /** The selected groups that have offsets in the topics, or whose offsets cannot be read. Sorted by id. */
  readonly groups: ReadonlyArray<SourceGroup>
  /** The selected share groups, whichever topics they read. They have no committed offsets. */
  readonly shareGroups: ReadonlyArray<ListedGroup>
  /** The groups that have offsets for the topics in an open transaction. It is empty without `requireStable`. */
  readonly pending: ReadonlyArray<string>
}

/** `topics` holds the topics' names at the source. */
export const readSourceGroups = Effect.fnUntraced(function* (
  { document, source, log }: OpenMirror,
  topics: ReadonlySet<string>,
  options?: OffsetOptions
): Effect.fn.Return<SourceGroups, ClusterError> {
  const [readAtSeq, readAtMs] = [log.state.seq, Math.floor(log.databaseMs())]
  const writesBefore = log.state.offsetWrites.copy()
  const listed =
    document.groups?.include?.length === 0
      ? []
      : yield* Effect.catchIf(listGroups(source, mirrorLimits.mirrorQueryMs), isUnsupported, () => Effect.undefined)
  const selected = (listed ?? [])
    .filter(({ groupId }) => topics.size > 0 && isIncluded(document.groups, groupId))
    .toSorted((left, right) => (left.groupId < right.groupId ? -1 : 1))
  const committing = selected.filter(({ type }) => type !== "share")
  const found = yield* fetchGroupOffsets(source, committing, { ...options, topics })
  const pending: Array<string> = []
  const groups = committing.flatMap((group): ReadonlyArray<SourceGroup> => {
    const inTopics = found.get(group.groupId)!
    if ("_tag" in inTopics) return [{ ...group, offsets: inTopics }]
    const offsets = inTopics.filter(({ offset }) => offset !== PENDING_OFFSET)
    if (offsets.length < inTopics.length) pending.push(group.groupId)
    return inTopics.length > 0 ? [{ ...group, offsets }] : []
  })
  return {
    areListed: listed !== undefined,
    readAtSeq,
    readAtMs,
    writesBefore,
    all: (listed ?? []).map(({ groupId }) => groupId),
    groups,
    shareGroups: selected.filter(({ type }) => type === "share"),
    pending
  }
})
