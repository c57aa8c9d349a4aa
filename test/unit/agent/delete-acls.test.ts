/**
 * Goal: DeleteAcls finds the ACLs of its filters in their stored order, and does not compare every filter with every ACL.
 * Method: the results are compared with a scan, and the work is counted as reads of an ACL's principal.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { findMatches } from "#core/agent/handlers/31-delete-acls.ts"
import { filterOf } from "#core/security/requests/acl-requests.ts"
import { type Acl, type AclFilter, matchesFilter } from "#core/security/rules/acl.ts"

const [ANY, MATCH, LITERAL, PREFIXED] = [1, 2, 3, 4]

const aclOf = (resourceName: string, principal: string, patternType: Acl["patternType"] = "Literal"): Acl => ({
  resourceType: "Topic",
  resourceName,
  patternType,
  principal,
  host: "*",
  operation: "Read",
  permissionType: "Allow"
})

const filterFor = (resourceNameFilter: string | null, principalFilter: string | null, patternTypeFilter = LITERAL) => ({
  resourceTypeFilter: ANY,
  resourceNameFilter,
  patternTypeFilter,
  principalFilter,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY
})

describe("the filters of DeleteAcls", () => {
  it.effect("match the same ACLs as a scan, in the same order", () =>
    Effect.gen(function* () {
      const [names, principals] = [
        ["orders", "*", "ord", "other"],
        ["User:b", "User:*", "User:a"]
      ]
      const acls = principals.flatMap((principal) =>
        names.flatMap((name) => [aclOf(name, principal), aclOf(name, principal, "Prefixed")])
      )
      const filters = [null, "absent", ...names].flatMap((name) =>
        [null, "User:absent", ...principals].flatMap((principal) =>
          [ANY, MATCH, LITERAL, PREFIXED].map((type) => filterFor(name, principal, type))
        )
      )
      const scanned = filters.map((filter) => acls.filter((acl) => matchesFilter(filterOf(filter) as AclFilter, acl)))
      assert.deepEqual(yield* findMatches(acls, { filters }), scanned)
    })
  )

  it.effect.each([
    { shape: "one principal", nameOf: (index: number) => `topic-${index}`, principalOf: () => "User:a" },
    { shape: "one resource", nameOf: () => "orders", principalOf: (index: number) => `User:${index}` }
  ])("take work in proportion to the ACLs of $shape", ({ nameOf, principalOf }) =>
    Effect.gen(function* () {
      let reads = 0
      const acls = Array.from({ length: 2_000 }, (_, index): Acl =>
        Object.defineProperty(aclOf(nameOf(index), ""), "principal", { get: () => (reads++, principalOf(index)) })
      )
      const filters = Array.from({ length: 200 }, (_, index) => filterFor(nameOf(index), principalOf(index)))
      assert.lengthOf((yield* findMatches(acls, { filters }))!.flat(), filters.length)
      assert.isAtMost(reads, acls.length + filters.length)
    })
  )

  it.effect.each([
    { kind: "MATCH", filterAt: (index: number) => filterFor(`topic-${index}.orders`, null, MATCH) },
    { kind: "a host", filterAt: (index: number) => ({ ...filterFor(null, null, ANY), hostFilter: `10.0.0.${index}` }) }
  ])("take work in proportion to their matches if they have only $kind", ({ filterAt }) =>
    Effect.gen(function* () {
      let reads = 0
      const acls = Array.from({ length: 250 }, (_, index): Acl => {
        const acl = { ...aclOf(`topic-${index}.`, "", "Prefixed"), host: `10.0.0.${index}` }
        return Object.defineProperty(acl, "principal", { get: () => (reads++, "User:a") })
      })
      const filters = Array.from({ length: 100 }, (_, index) => filterAt(index))
      assert.lengthOf((yield* findMatches(acls, { filters }))!.flat(), filters.length)
      assert.isAtMost(reads, acls.length + filters.length)
    })
  )
})
