/**
 * Reads and changes the ACLs in the log, regardless of `acl.mode`. A row's key is the ACL. The row's value is the
 * owner: the name of the mirror that copied the ACL, or empty if the ACL was created in this cluster.
 */
import { type Effect } from "effect"
import { changeSecurityRows, rowProblem } from "./table-changes.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { hasFeature, missingFeatureText } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type SecurityRow } from "#core/log/features/security/security-tables.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Outcome } from "#core/protocol/error-codes.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { HOST_ADVICE, hostPrefixOf, isSubnet, SUBNET_ACLS_FORMAT } from "#core/security/rules/acl-host.ts"
import { type Acl, CLUSTER } from "#core/security/rules/acl.ts"

/** Returns why the ACL cannot be created. Beyond Kafka's checks, its row must fit, and every agent must apply its host. */
export const aclProblem = (state: Pick<LogState, "formatLevel">, acl: Acl): string | undefined => {
  if (acl.resourceType === "Cluster" && acl.resourceName !== CLUSTER.resourceName) {
    return `The only valid name for the CLUSTER resource is ${CLUSTER.resourceName}`
  }
  if (acl.resourceName === "") return "Invalid empty resource name"
  if (!acl.principal.includes(":")) return `Could not parse principal from \`${acl.principal}\`: write User:NAME`
  if (hostPrefixOf(acl.host) === undefined)
    return `The host \`${truncate(acl.host)}\` matches no client: ${HOST_ADVICE}`
  if (isSubnet(acl.host) && !hasFeature(state, SUBNET_ACLS_FORMAT))
    return missingFeatureText(SUBNET_ACLS_FORMAT, "an ACL for a subnet")
  return rowProblem("acls", [aclKey(acl), ""])
}

/**
 * Creates and removes ACLs. The call is safe to repeat, and an ACL that already exists gets the new `owner`. A large
 * change takes several log entries and may fail partway, so permissions are revoked first and granted last.
 */
export const changeAcls = (
  log: Pick<CommitLog["Service"], "state" | "submit">,
  change: { readonly create?: ReadonlyArray<Acl>; readonly remove?: ReadonlyArray<Acl>; readonly owner?: string }
): Effect.Effect<Outcome> => {
  const { create = [], remove = [], owner = "" } = change
  return changeSecurityRows(log, "acls", [
    ...rowsOf(create, "Deny", owner),
    ...rowsOf(remove, "Allow", undefined),
    ...rowsOf(create, "Allow", owner),
    ...rowsOf(remove, "Deny", undefined)
  ])
}

const rowsOf = (acls: ReadonlyArray<Acl>, type: Acl["permissionType"], value: string | undefined) =>
  acls.filter(({ permissionType }) => permissionType === type).map((acl): SecurityRow => [aclKey(acl), value])
