/**
 * Finds the ACLs that a mirror copies, but that do not apply in this cluster [pure].
 *
 * Such an ACL is copied all the same. A resource without any ACL can be open to everyone, and a subnet starts to apply
 * when the agents are upgraded.
 */
import { hasFeature, missingFeatureText } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { HOST_ADVICE, hostPrefixOf, isSubnet, SUBNET_ACLS_FORMAT } from "#core/security/rules/acl-host.ts"
import { type Acl } from "#core/security/rules/acl.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { translateAcl } from "../sync/mirror-acls.ts"
import { type Occurrence } from "./difference.ts"

type Level = Pick<LogState, "formatLevel">

/** `topics` maps the source's names to those in this cluster. Without `state`, the cluster is new. */
export const compareAcls = (
  acls: ReadonlyArray<Acl>,
  { document, topics, state }: { document: MirrorDocument; topics: ReadonlyMap<string, string>; state?: Level }
): ReadonlyArray<Occurrence> =>
  acls.flatMap((acl) => {
    const problem = problemOf(acl, state)
    if (problem === undefined) return []
    // With `isRenamed`, a pattern is expanded into the topics that it covers.
    const copies = translateAcl(document, { localNames: topics, isRenamed: true, exists: () => false }, acl)
    return copies.map(({ resourceType, resourceName }) => ({
      kind: "acl",
      ...problem,
      affected: `${truncate(acl.principal)} on ${resourceType}:${truncate(resourceName)}`,
      topics: resourceType === "Topic" ? [resourceName] : undefined
    }))
  })

const problemOf = (
  { permissionType, principal, host }: Acl,
  state: Level | undefined
): Pick<Occurrence, "subject" | "description" | "fix"> | undefined => {
  const aclFor = (field: string): string => `the ${permissionType} ACL for ${truncate(field)}`
  if (!principal.startsWith("User:")) {
    const description = `${aclFor(principal)} matches no client, because every principal in this cluster is a User`
    return { subject: "principal", description, fix: "replace the ACL at the source with one for each user" }
  }
  if (hostPrefixOf(host) === undefined) {
    const description = `${aclFor(`the host "${host}"`)} matches no client`
    return { subject: "host", description, fix: `replace the ACL at the source: ${HOST_ADVICE}` }
  }
  if (!isSubnet(host) || state === undefined || hasFeature(state, SUBNET_ACLS_FORMAT)) return undefined
  const description = missingFeatureText(SUBNET_ACLS_FORMAT, aclFor(host))
  return { subject: "subnet", description, fix: "finish the upgrade" }
}
