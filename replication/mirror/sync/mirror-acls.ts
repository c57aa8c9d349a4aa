/**
 * Keeps this cluster's ACLs in sync with a mirror's source, if the mirror's document enables that.
 *
 * The row of a mirrored ACL has the mirror's name as its value. Rows with any other value belong to operators or to
 * other mirrors, and are never changed.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { fullText, rowProblem } from "#core/security/authorization/table-changes.ts"
import { describeAcls } from "#core/client/admin/acls.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Precondition, submitWhile } from "#core/log/submit-while.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { aclKey, aclOfKey, decodeAcl } from "#core/security/rules/acl-codes.ts"
import { type Acl, coversName, EVERYBODY, WILDCARD } from "#core/security/rules/acl.ts"
import { auditAcls } from "#core/security/authorization/change-audit.ts"
import { lacksAclMode } from "#core/security/authorization/stated-mode.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { mirrorTopicsBySource } from "../mirrors-in-log.ts"
import { allOf, isRunning } from "../precondition.ts"
import { hasPromoted, isFullyPromoted, promotedOf } from "../promotion/promoted-topics.ts"
import { type ChangeSecurity } from "#core/log/features/security/feature.ts"
import { namesText } from "../mirrored-topic.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { isIncluded, renamed } from "../document/topic-patterns.ts"

/**
 * Reads the source's ACLs and derives the local ACLs from them. `planned` lists the mirror topics that do not exist
 * yet.
 */
export const surveyAcls = Effect.fnUntraced(function* (
  { document, source, settings, log: { state } }: OpenMirror,
  planned: ReadonlyArray<readonly [sourceTopic: string, topic: string]> = []
) {
  if (lacksAclMode(settings)) {
    return yield* new MirrorError({
      message: "the agents' setting acl.mode is not set: set it to enforce, shadow or off; or remove `acls`"
    })
  }
  const coded = yield* Effect.mapError(describeAcls(source, mirrorLimits.mirrorQueryMs), (error) => {
    if (error.reason !== "Refused") return error
    const fix =
      "the source needs an authorizer, and the mirror's user needs the Describe permission on the cluster; or remove `acls`"
    return new MirrorError({ message: `${failureText(error)}: ${fix}` })
  })
  const localNames = new Map(planned)
  for (const [there, { name }] of mirrorTopicsBySource(state, document.name)) localNames.set(there, name)
  const isRenamed = document.topics.rename !== undefined || [...localNames].some(([there, here]) => there !== here)
  const known = { localNames, isRenamed, exists: (name: string) => state.topicByName(name) !== undefined }
  const decoded = coded.map(decodeAcl)
  const all = decoded.filter((acl) => typeof acl !== "string")
  const unknown = new Set(decoded.filter((acl) => typeof acl === "string"))
  const skipped =
    unknown.size === 0 ? [] : [`ACLs of kinds that this cluster does not support: ${[...unknown].join(", ")}`]
  const topics = withNamedTopics(document, known, all)
  return { all, skipped, wanted: all.flatMap((acl) => translateAcl(document, topics, acl)) }
})

/**
 * Syncs the ACLs and returns a description of those that were skipped. Nothing changes if the source does not respond,
 * or if all topics of the mirror have been promoted.
 */
export const syncAcls = Effect.fnUntraced(function* (
  mirror: OpenMirror
): Effect.fn.Return<ReadonlyArray<string>, Failure> {
  const { document, log } = mirror
  if (document.acls === undefined || isFullyPromoted(log.state, document.name)) return []
  const { wanted, skipped } = yield* surveyAcls(mirror)
  const owner = document.name
  const problem = wanted.map((acl) => rowProblem("acls", [aclKey(acl), owner])).find((each) => each !== undefined)
  if (problem !== undefined) return yield* new MirrorError({ message: problem })
  yield* log.ownBarrier
  if (isFullyPromoted(log.state, document.name)) return skipped
  const notes = promotedOf(log.state, owner)
  const promoted = new Set(Array.from(notes.values(), ({ topic }) => topic))
  const isAsSeen = allOf(isRunning(document), hasPromoted(owner, notes.size))
  const { changes, withheld } = aclChanges(log.state.security.acls.rows, wanted, { owner, promoted })
  yield* auditAclChanges(owner, changes)
  if (yield* change(log, isAsSeen, changes))
    return withheld.length === 0 ? skipped : [...skipped, withheldText(withheld)]
  return yield* new MirrorError({
    message: "the mirror was changed or a topic was promoted at the same time: try again"
  })
})

const withheldText = (acls: ReadonlyArray<Acl>): string =>
  `changes to ACLs of ${namesText([...new Set(acls.map(({ principal }) => principal))])}, because they could lock clients of promoted topics out, or depend on such a change: change those ACLs in this cluster if that is intended`

/**
 * An administrator of the source controls these ACLs, so their changes are audited like the ACL changes that a client
 * requests.
 */
const auditAclChanges = Effect.fnUntraced(function* (mirror: string, changes: ChangeSecurity["changes"]) {
  const actor = { principal: `Mirror:${mirror}` }
  const aclsWithout = (side: "before" | "after"): ReadonlyArray<Acl> =>
    changes
      .flatMap((row) => (row[side] === undefined ? aclOfKey(row.key) : []))
      .filter((acl) => typeof acl !== "string")
  yield* auditAcls("audit.create_acls", actor, aclsWithout("before"))
  yield* auditAcls("audit.delete_acls", actor, aclsWithout("after"))
})

/** Returns the keys of the ACLs that the mirror has created. */
export const aclsOfMirror = (state: Pick<LogState, "security">, mirror: string): ReadonlyArray<string> =>
  [...state.security.acls.rows].flatMap(([key, owner]) => (owner === mirror ? [key] : []))

/**
 * Turns the mirror's ACLs into ordinary ACLs of this cluster, so that a later mirror with the same name does not remove
 * them.
 */
export const releaseAcls = (
  log: CommitLog["Service"],
  mirror: string,
  precondition: Precondition
): Effect.Effect<unknown, Failure> => {
  const changes = aclsOfMirror(log.state, mirror).map((key) => ({ key, before: mirror, after: "" }))
  return change(log, precondition, changes)
}

/**
 * Applies the changes with compare-and-set, so that an ACL that an operator creates concurrently does not become the
 * mirror's. Returns false if the precondition no longer holds.
 */
const change = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  precondition: Precondition,
  all: ChangeSecurity["changes"]
) {
  for (const changes of chunksOf(all, logLimits.securityRowsPerCommand)) {
    const outcome = yield* submitWhile(log, precondition, { kind: "change-security", table: "acls", changes })
    if (outcome === undefined) return false
    if (outcome.result === "full") return yield* new MirrorError({ message: fullText(log.state, "acls") })
    if (outcome.result !== "changed")
      return yield* new MirrorError({ message: "this cluster's ACLs were changed at the same time: try again" })
  }
  return true
})

interface AclTopics {
  /** Maps the source name of each topic that the mirror has copied to its local name. */
  readonly localNames: ReadonlyMap<string, string>
  /** True if any of these topics has a different local name, or may get one. */
  readonly isRenamed: boolean
  readonly exists: (name: string) => boolean
}

/**
 * Adds to `known` the source topics that ACLs refer to but that have no mirror topic yet. All ACLs of such a topic are
 * then created before the topic is, so the topic is never less protected than at the source. An unrelated local topic
 * with the same name gets no ACLs.
 */
export const withNamedTopics = (
  { topics }: Pick<MirrorDocument, "topics">,
  known: AclTopics,
  all: ReadonlyArray<Acl>
): AclTopics => {
  const named = all
    .filter((acl) => acl.resourceType === "Topic" && isForOneName(acl) && isIncluded(topics, acl.resourceName))
    .map(({ resourceName }) => [resourceName, renamed(topics.rename, resourceName)] as const)
  return { ...known, localNames: new Map([...named.filter(([, name]) => !known.exists(name)), ...known.localNames]) }
}

/** Translates one ACL of the source into the ACLs that apply in this cluster. */
export const translateAcl = (
  { acls }: Pick<MirrorDocument, "acls">,
  { localNames, isRenamed }: AclTopics,
  acl: Acl
): ReadonlyArray<Acl> => {
  const { resourceType, resourceName, principal } = acl
  // A `Deny` ACL that can restrict another mirrored ACL is always mirrored, even if the mirror does not select its
  // principal. Otherwise the other ACL might allow more here than at the source.
  const limitsFollowed = acl.permissionType === "Deny" && (principal === EVERYBODY || isIncluded(acls, EVERYBODY))
  if (!limitsFollowed && !isIncluded(acls, principal)) return []
  if (resourceType === "Cluster") return acls?.cluster === true || acl.operation === "IdempotentWrite" ? [acl] : []
  if (resourceType !== "Topic") return [acl]
  const onTopic = (name: string): Acl => ({ ...acl, patternType: "Literal", resourceName: name })
  if (isForOneName(acl)) {
    const localName = localNames.get(resourceName)
    return localName === undefined ? [] : [onTopic(localName)]
  }
  if (!isRenamed) return [acl]
  // After renaming, the pattern would match other topics in this cluster, so it is expanded into one ACL for each
  // topic.
  return [...localNames].flatMap(([there, here]) => (coversName(acl, there) ? [onTopic(here)] : []))
}

/**
 * Returns the changes that turn `rows` into `wanted`. Changes that remove permissions come first, so a partial update
 * never allows too much. The ACLs of `promoted` topics are left unchanged, because after a promotion operators lock
 * clients out of the source and clean up there. For the same reason, the principals that may use those topics lose no
 * permission on groups, transactional ids or the cluster. The ACLs of such changes are returned as `withheld`.
 *
 * Invariant: the changes grant no permission that the source does not grant.
 */
export const aclChanges = (
  rows: ReadonlyMap<string, string>,
  wanted: ReadonlyArray<Acl>,
  { owner, promoted }: { readonly owner: string; readonly promoted: ReadonlySet<string> }
): { readonly changes: ChangeSecurity["changes"]; readonly withheld: ReadonlyArray<Acl> } => {
  const byKey = new Map(wanted.map((acl) => [aclKey(acl), acl]))
  const added = [...byKey].flatMap(([key, acl]) =>
    rows.has(key) ? [] : [{ key, acl, before: undefined, after: owner }]
  )
  const removed = [...rows].flatMap(([key, value]) => {
    const acl = value === owner && !byKey.has(key) ? aclOfKey(key) : undefined
    return typeof acl === "object" ? [{ key, acl, before: owner, after: undefined }] : []
  })
  const isOfPromoted = (acl: Acl): boolean =>
    acl.resourceType === "Topic" &&
    (isForOneName(acl) ? promoted.has(acl.resourceName) : [...promoted].some((name) => coversName(acl, name)))
  const moved = new Set(
    (promoted.size === 0 ? [] : Array.from(rows.keys(), aclOfKey)).flatMap((acl) =>
      typeof acl === "object" && acl.permissionType === "Allow" && isOfPromoted(acl) ? [acl.principal] : []
    )
  )
  const { frozen = [], due = [] } = Object.groupBy([...added, ...removed], ({ acl }) =>
    isOfPromoted(acl) ? "frozen" : "due"
  )
  const isLockOut = (each: Change): boolean =>
    each.acl.resourceType !== "Topic" && !allowsMore(each) && affects(each.acl, moved)
  const mayExceedSource = dependsOnAnyOf([...frozen.filter((each) => !allowsMore(each)), ...due.filter(isLockOut)])
  const isWithheld = (each: Change): boolean => (allowsMore(each) ? mayExceedSource(each) : isLockOut(each))
  return {
    changes: due
      .filter((each) => !isWithheld(each))
      .toSorted((left, right) => Number(allowsMore(left)) - Number(allowsMore(right)))
      .map(({ key, before, after }) => ({ key, before, after })),
    withheld: due.filter(isWithheld).map(({ acl }) => acl)
  }
}

type Change = ChangeSecurity["changes"][number] & { readonly acl: Acl }

const allowsMore = ({ acl, after }: Change): boolean => (acl.permissionType === "Allow") === (after !== undefined)

/**
 * Returns a test for the grants that are safe only together with one of these restrictions. A new `Allow` may need a new
 * `Deny`. The removal of a `Deny` may also need the removal of an `Allow`.
 */
const dependsOnAnyOf = (restrictions: ReadonlyArray<Change>): ((grant: Change) => boolean) => {
  const all = restrictions.map(({ acl }) => acl)
  const byPrincipal = Map.groupBy(all, ({ principal }) => principal)
  return ({ acl }) => {
    const isNeeded = (other: Acl): boolean =>
      (acl.permissionType === "Deny" || other.permissionType === "Deny") && shareResource(acl, other)
    if (acl.principal === EVERYBODY) return all.some(isNeeded)
    return [acl.principal, EVERYBODY].some((principal) => byPrincipal.get(principal)?.some(isNeeded))
  }
}

const shareResource = (left: Acl, right: Acl): boolean =>
  left.resourceType === right.resourceType &&
  (coversName(left, right.resourceName) || coversName(right, left.resourceName))

const affects = ({ principal }: Acl, principals: ReadonlySet<string>): boolean =>
  principal === EVERYBODY ? principals.size > 0 : principals.has(principal) || principals.has(EVERYBODY)

const isForOneName = ({ patternType, resourceName }: Acl): boolean =>
  patternType === "Literal" && resourceName !== WILDCARD
