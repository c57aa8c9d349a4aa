/** `meridian acls list`, `add` and `remove`. A removal sends the ACLs that it lists, so it affects no others. */
import { Effect } from "effect"
import { createAcls, deleteAcls, describeAcls } from "#core/client/admin/acls.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { plural } from "#core/model/text/formatting.ts"
import { aclKey, decodeAcl } from "#core/security/rules/acl-codes.ts"
import { type Acl, type AclFilter, matchesFilter, WILDCARD } from "#core/security/rules/acl.ts"
import { failed, invalid } from "../../process/command-failed.ts"
import { adminCommand, timeoutMs } from "../shared/admin-client.ts"
import { type Confirmation, reportChange, requireConfirmation } from "../shared/changes.ts"
import { type Lines, linesText, listed, report, tableOr } from "../shared/output.ts"
import type { Selection } from "./flags.ts"
import { mistakeOf } from "./mistakes.ts"
import { filtersOf, missingFlagsOf } from "./selection.ts"

export const list = adminCommand(function* (cluster, flags: Selection) {
  const filters = filtersOf(flags, "Match")
  if (typeof filters === "string") return yield* invalid(filters)
  const acls = yield* findAcls(cluster, filters)
  const mistakes = [...new Set(acls.flatMap((acl) => mistakeOf(acl) ?? []))]
  return yield* report(acls, () => linesText(tableOf(acls, "no ACLs"), listed("probable mistakes", mistakes)))
})

export const add = adminCommand(function* (cluster, flags: Selection & { readonly dryRun: boolean }) {
  const { dryRun: isDryRun } = flags
  const filters = filtersOf(flags, "Literal")
  if (typeof filters === "string") return yield* invalid(filters)
  const missing = filters.map(missingFlagsOf).find((each) => each !== undefined)
  if (missing !== undefined) return yield* invalid(`give ${missing}`)
  const wanted = filters.map((filter) => ({ ...filter, host: filter.host ?? WILDCARD }) as Acl)
  const mistake = wanted.map(mistakeOf).find((each) => each !== undefined)
  if (mistake !== undefined) return yield* invalid(mistake)
  const existing = new Set((yield* findAcls(cluster, wanted)).map(aclKey))
  const distinct = new Map(wanted.map((acl) => [aclKey(acl), acl]))
  const acls = [...distinct].flatMap(([key, acl]) => (existing.has(key) ? [] : acl))
  if (!isDryRun) yield* createAcls(cluster, acls, timeoutMs)
  const existed = existing.size > 0 ? `; ${existing.size} existed` : ""
  const summary = `${isDryRun ? "would add" : "added"} ${plural(acls.length, "ACL")}${existed}`
  return yield* reportChange({ isDryRun, acls }, tableOf(acls), summary)
})

export const remove = adminCommand(function* (cluster, flags: Selection & Confirmation) {
  const filters = filtersOf(flags, "Literal")
  if (typeof filters === "string") return yield* invalid(filters)
  const acls = yield* findAcls(cluster, filters)
  // A mistyped revocation must not look like a success.
  if (acls.length === 0) return yield* invalid("no ACL matches: see `meridian acls list`")
  const missing = missingFlagsOf(filters[0]!)
  if (missing !== undefined) {
    const refusal = `nothing was removed: add --confirm to remove these ACLs, or select some with ${missing}`
    yield* requireConfirmation(flags, tableOf(acls), refusal)
  }
  if (!flags.dryRun) yield* deleteAcls(cluster, acls, timeoutMs)
  const summary = `${flags.dryRun ? "would remove" : "removed"} ${plural(acls.length, "ACL")}`
  return yield* reportChange({ isDryRun: flags.dryRun, acls }, tableOf(acls), summary)
})

const findAcls = Effect.fnUntraced(function* (cluster: Cluster, filters: ReadonlyArray<AclFilter>) {
  const found = new Map<string, Acl>()
  for (const acl of (yield* describeAcls(cluster, timeoutMs)).map(decodeAcl)) {
    if (typeof acl === "string") return yield* failed(`an ACL cannot be read (${acl}): upgrade this program`)
    if (filters.some((filter) => matchesFilter(filter, acl))) found.set(`${acl.principal} ${aclKey(acl)}`, acl)
  }
  return [...found.keys()].sort().map((key) => found.get(key)!)
})

const tableOf = (acls: ReadonlyArray<Acl>, whenEmpty?: string): Lines => {
  const rows = acls.map(({ principal, permissionType, operation, resourceType, resourceName, patternType, host }) => [
    principal,
    permissionType,
    operation,
    `${resourceType}:${resourceName}`,
    patternType.toLowerCase(),
    host
  ])
  return tableOr(whenEmpty, ["principal", "permission", "operation", "resource", "pattern", "host"], rows)
}
