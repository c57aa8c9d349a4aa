/**
 * Goal: `metadata check` passes where an agent would start, and does not pass a CockroachDB without its survival goal.
 * Method: its rules on inspections. test/postgres/check-command.test.ts runs the command on a real server.
 */
import { assert, describe, it } from "vitest"
import { inspectSurvival, type Inspection } from "#backends/metadata/postgres/inspection.ts"
import { durabilityProblemOf, inspectionText, problemOf } from "../../../../../bin/commands/metadata/check.ts"
import { FakeCockroachDb, REGION_CONFIG } from "../../../metadata/postgres/fake-cockroachdb.ts"

const inspectionOf = (version: number, changes: Partial<Inspection> = {}): Inspection => ({
  version: "PostgreSQL 15.4",
  isEncrypted: true,
  isPooled: false,
  schema: { version, versionKnown: 5, identity: undefined },
  permissionsMissing: [],
  mayMigrate: true,
  survival: undefined,
  replication: undefined,
  clockDifferenceMs: 0,
  tailMs: undefined,
  ...changes
})

const onCockroachDb = async (version: number, state: Partial<FakeCockroachDb>): Promise<Inspection> => {
  const { run } = Object.assign(new FakeCockroachDb(), state).session()
  return inspectionOf(version, { survival: await inspectSurvival(run, REGION_CONFIG) })
}

const refusalOf = (found: Inspection) =>
  durabilityProblemOf(found, { regions: REGION_CONFIG.regions, isRequired: true, areStandbysRemote: false })

describe("metadata check", () => {
  it("accepts an empty database only if an agent would create the tables", () => {
    const expected = { endpoint: { user: "app" }, cluster: "c", migrate: "auto" } as const
    assert.isUndefined(problemOf(inspectionOf(0), expected))
    assert.include(problemOf(inspectionOf(0), { ...expected, migrate: "manual" }), "meridian metadata migrate")
    assert.include(problemOf(inspectionOf(0, { mayMigrate: false }), expected), "GRANT CREATE")
  })

  it("shows CockroachDB's regions and goal", async () => {
    const placed = {
      regions: REGION_CONFIG.regions,
      primary: "us-east-1",
      secondary: "us-west-2",
      goal: "region"
    } as const
    const found = await onCockroachDb(5, placed)
    assert.isUndefined(refusalOf(found))
    assert.include(
      inspectionText(found, undefined),
      "  regions   us-east-1 (primary), us-west-2 (secondary), eu-west-1\n  goal      survives a region failure\n"
    )
  })

  it("does not pass a half-finished region configuration, or a goal that it cannot read", async () => {
    const half = await onCockroachDb(5, { regions: ["us-east-1"], primary: "us-east-1", goal: "zone" })
    assert.match(refusalOf(half)!, /does not have the survival goal REGION FAILURE.*metadata migrate/)
    assert.include(refusalOf(await onCockroachDb(5, { fault: { sql: /SHOW DATA/, code: "57014" } })), "unknown")
  })

  it("passes a new CockroachDB database only if the cluster has the topology's regions", async () => {
    assert.isUndefined(refusalOf(await onCockroachDb(0, {})))
    assert.include(refusalOf(await onCockroachDb(0, { clusterRegions: ["aws-us-east-1"] })), "metadata.regions")
  })
})
