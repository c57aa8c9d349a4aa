/**
 * Advances open rewrite plans through their steps: `sealed`, `swapped` and `ended` (docs/internals/decisions/0031). Each plan
 * belongs to one of the leaders, which advances its plans side by side. A leader keeps no state that a successor needs,
 * and the log rejects every outdated step, so two leaders of one plan do no harm.
 *
 * Invariants:
 * - A plan is sealed only when all its outputs are in as many failure domains as a write needs.
 * - In a set with `movesTo`, every bucket of `movesTo` must have the outputs too. The outputs are new segments, but
 *   their records may be old and already in other regions. Tiering would copy the outputs to those regions only some
 *   minutes after the swap.
 * - A plan is swapped only after its index pages have been read back, and its missing copies have been recorded for
 *   repair.
 */
import { Effect } from "effect"
import { type JoinedPiece, type RewriteStep, spansOf } from "#core/log/features/rewrites/format.ts"
import { type HiddenPages, type OpenRewrite, outputsOf, standingOf } from "#core/log/features/rewrites/rewrites.ts"
import { requireSameServer } from "#core/log/tail/same-server.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { type MissingCopy } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { recordMissing } from "../copies/copy-engine.ts"
import { rowOf } from "../copies/reconcile.ts"
import { recordOldCopies } from "./move/old-copy-pages.ts"
import { rewriteLimits } from "./limits.ts"
import { hasOutputQuorum } from "./output-quorum.ts"
import { type RewriteContext, runAll, type Step } from "./rewrite-context.ts"
import { type RewriteFailed, unfit } from "./rewrite-kind.ts"
import { loadCheckedInputs } from "./stored-runs.ts"
import { deleteHiddenPages, pagesOfRewrite, writeVerifiedPages } from "./swap-pages.ts"
import { leadersOf } from "./work-division.ts"

interface Leader extends RewriteContext {
  /**
   * For each plan, the monotonic time at which this agent first saw its outputs in a quorum of buckets, or first saw it
   * swapped.
   */
  readonly quorumAtMs: Map<string, number>
  readonly swappedAtMs: Map<string, number>
}

/** Returns the leader's tasks. Each does the work that is due on this agent, and does not wait for the other. */
export const makeLeader = (context: RewriteContext): Record<"advance" | "end", Step> => {
  const leader: Leader = { ...context, quorumAtMs: new Map(), swappedAtMs: new Map() }
  return { advance: Effect.suspend(() => advanceAll(leader)), end: endSwapped(leader) }
}

const submit = ({ log }: Leader, step: RewriteStep) =>
  Effect.map(log.submit({ kind: "rewrite", step }), ({ result }) => result === "done")

const ownPlansOf = <Plan extends { readonly planId: string }>(leader: Leader, plans: ReadonlyArray<Plan>) => {
  const { self } = leader.directory
  const leaders = leadersOf(leader)
  if (!leaders.some(({ session }) => session === self.session)) return []
  return plans.filter(({ planId }) => isOwner(self, leaders, planId, LEADER_SEED))
}

/** With the workers' hash seed, a plan's leader would usually be its worker too, which is the busiest agent. */
const LEADER_SEED = 1

const forgetOthers = (times: Map<string, number>, plans: ReadonlyArray<{ readonly planId: string }>): void => {
  const planIds = new Set(plans.map(({ planId }) => planId))
  for (const planId of times.keys()) if (!planIds.has(planId)) times.delete(planId)
}

// --- seal and swap ------------------------------------------------------------------------------------------------

const advanceAll = (leader: Leader): Step => {
  const { open } = leader.log.state.rewrites
  forgetOthers(leader.quorumAtMs, open)
  return runAll(ownPlansOf(leader, open).map(({ planId }) => advance(leader, planId)))
}

const advance = Effect.fnUntraced(function* (leader: Leader, planId: string) {
  const { state } = leader.log
  const find = () => state.rewrites.open.find((rewrite) => rewrite.planId === planId)
  const rewrite = find()
  if (rewrite === undefined) return
  if (rewrite.sealedSeq === 0) {
    const standing = standingOf(state, state.rewrites, { name: "sealed", planId })
    if (standing === "refused" || isObsolete(leader, rewrite)) {
      yield* submit(leader, { name: "dropped", planId })
      return
    }
    if (!isWritten(leader, rewrite, yield* monotonicMs) || standing !== "due") return
    const isCurrent = yield* isJoinCurrent(leader, rewrite.plan.joined ?? [])
    yield* submit(leader, { name: isCurrent ? "sealed" : "dropped", planId })
  }
  const serverId = yield* leader.store.serverId
  // Confirm that the database still has the `sealed` entry. If it has lost the entry, the plan's index pages would
  // conflict with the pages of the next plan.
  yield* leader.log.ownBarrier
  const sealed = find()
  if (sealed === undefined || sealed.sealedSeq === 0) return
  const pages = pagesOfRewrite(state, sealed)
  const wrong = yield* writeVerifiedPages(leader.store, pages)
  if (wrong.length > 0) return yield* unfit(`an index page of plan ${planId} does not read back as it was written`)
  yield* recordMissing(leader.store, missingCopiesOf(leader, sealed))
  if (sealed.plan.kind === "move") yield* recordOldCopies(leader.store, state, sealed)
  // The repeated step only appends the entry that `requireSameServer` needs.
  if (!(yield* submit(leader, { name: "sealed", planId }))) return
  yield* leader.log.ownBarrier
  if (find() === undefined) return
  yield* requireSameServer(leader.store, serverId)
  yield* submit(leader, { name: "swapped", planId })
})

/** A join has no worker, so its leader checks the inputs. */
const isJoinCurrent = ({ tools }: Leader, pieces: ReadonlyArray<JoinedPiece>): Effect.Effect<boolean, RewriteFailed> =>
  loadCheckedInputs(tools, pieces).pipe(
    Effect.as(true),
    Effect.catch((error) => (error.reason === "unfit" ? Effect.succeed(false) : error))
  )

/**
 * Returns whether the plan should be dropped because it is too old or its inputs are deleted. The leader checks both
 * conditions itself, because the log's orphan horizon does not advance in an idle cluster, and deleted inputs may be
 * garbage collected before they are read.
 */
const isObsolete = ({ log }: Leader, { plan, buckets }: OpenRewrite): boolean =>
  Math.abs(log.nowMs() - plan.createdAtMs) > limits.orphanHorizonMs ||
  (buckets.length === 0 &&
    [...spansOf(plan).values()].some(
      ({ topicId, partition, nextOffset }) =>
        nextOffset <= (log.state.storedTopicById(topicId)?.partitions[partition]?.logStartOffset ?? Infinity)
    ))

/**
 * Returns whether a quorum and all buckets of `movesTo` have the outputs, and every other healthy bucket either has
 * them too or has been awaited for `rewritePatienceMs`.
 */
const isWritten = (leader: Leader, rewrite: OpenRewrite, nowMs: number): boolean => {
  const { planId, plan, buckets } = rewrite
  if (plan.joined !== undefined) return true
  const set = leader.bucketSets.get(plan.bucketSet)
  if (set === undefined || !hasOutputQuorum(rewrite, set, leader.buckets.values())) return false
  const sinceMs = leader.quorumAtMs.getOrInsert(planId, nowMs)
  const isAwaited = leader.quorum
    .buckets()
    .some(({ name, writes }) => writes === "healthy" && set.buckets.includes(name) && !buckets.includes(name))
  return !isAwaited || nowMs - sinceMs >= rewriteLimits.rewritePatienceMs
}

const missingCopiesOf = ({ bucketSets }: Leader, rewrite: OpenRewrite): ReadonlyArray<MissingCopy> => {
  const lacking =
    bucketSets.get(rewrite.plan.bucketSet)?.buckets.filter((name) => !rewrite.buckets.includes(name)) ?? []
  return outputsOf(rewrite).flatMap((address) => lacking.map((bucket) => rowOf(bucket, { address })))
}

// --- after the swap -----------------------------------------------------------------------------------------------

const endSwapped = Effect.fnUntraced(function* (leader: Leader) {
  const { log, swappedAtMs } = leader
  const { swapped } = log.state.rewrites
  forgetOthers(swappedAtMs, swapped)
  const nowMs = yield* monotonicMs
  const waited = swapped.filter(
    ({ planId }) => nowMs - swappedAtMs.getOrInsert(planId, nowMs) >= rewriteLimits.hiddenPagesKeptMs
  )
  const due = ownPlansOf(leader, waited)
  if (due.length === 0) return
  // Confirm that the database still has the `swapped` entries. If it has lost them, the old index pages are needed
  // again.
  yield* log.ownBarrier
  yield* runAll(due.map(({ planId, hidden }) => end(leader, planId, hidden)))
})

const end = Effect.fnUntraced(function* (leader: Leader, planId: string, hidden: ReadonlyArray<HiddenPages>) {
  yield* deleteHiddenPages(leader.store, hidden)
  yield* submit(leader, { name: "ended", planId })
})
