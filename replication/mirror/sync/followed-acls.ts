/**
 * Decides which ACLs of a source apply in this cluster, and which changes that requires [pure].
 *
 * The row of a mirrored ACL has the mirror's name as its value. Rows with any other value belong to operators or to
 * other mirrors, and are never changed.
 */
import { type Acl, coversName, EVERYBODY, WILDCARD } from "#core/security/rules/acl.ts"
import { aclKey, aclOfKey } from "#core/security/rules/acl-codes.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { isIncluded, renamed } from "../document/topic-patterns.ts"
import { type ChangeSecurity } from "#core/log/features/security/feature.ts"

export interface AclTopics {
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
