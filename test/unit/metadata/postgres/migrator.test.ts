/**
 * Goal: a CockroachDB database gets its tables, regions and survival goal, also after failures and with locked schemas.
 * Method: the migrator and the placer against a model of the server (fake-cockroachdb.ts).
 */
import { assert, describe, it } from "vitest"
import { MIGRATIONS } from "#backends/metadata/postgres/migrations.ts"
import { migrate, type Migrated } from "#backends/metadata/postgres/migrator.ts"
import { type RegionConfig } from "#backends/metadata/postgres/region-config.ts"
import { configure, type Configured, type StepResult } from "#backends/metadata/postgres/configure-regions.ts"
import { FakeCockroachDb, REGION_CONFIG } from "./fake-cockroachdb.ts"

const migrateOn = (server: FakeCockroachDb, regionConfig: RegionConfig = REGION_CONFIG): Promise<Migrated> =>
  migrate(server.session(), { cluster: "c", regionConfig })

/** What an agent does at its start, and then in the background. */
const start = async (server: FakeCockroachDb, regionConfig: RegionConfig = REGION_CONFIG): Promise<Configured> => {
  await migrateOn(server, regionConfig)
  return await configure(server.session(), regionConfig, "if-due")
}

const serverWith = (changes: Partial<FakeCockroachDb>): FakeCockroachDb => Object.assign(new FakeCockroachDb(), changes)

const whyOf = (result: StepResult): string => ("why" in result ? result.why : "")

const globalTables = ({ tables }: FakeCockroachDb): ReadonlyArray<string> =>
  [...tables].filter(([, { isGlobal }]) => isGlobal).map(([name]) => name)

describe("a new CockroachDB database", () => {
  it("has its survival goal before the commit log exists, and is usable after 15 schema changes", async () => {
    const server = new FakeCockroachDb()
    assert.lengthOf((await migrateOn(server)).applied, MIGRATIONS.length)
    const indexOf = (part: string): number => server.changes.findIndex((sql) => sql.includes(part))
    assert.strictEqual(server.goal, "region")
    assert.isBelow(indexOf("SURVIVE REGION FAILURE"), indexOf("commit_log"))
    assert.lengthOf(server.changes, 15)
  })

  it("is configured once, and records the text that older agents expect", async () => {
    const server = new FakeCockroachDb()
    const regionConfig = { ...REGION_CONFIG, secondary: "us-west-2" }
    assert.deepStrictEqual(await start(server, regionConfig), {
      regionConfig: { kind: "applied" },
      logTtl: { kind: "applied" }
    })
    assert.deepStrictEqual([server.primary, server.secondary], ["us-east-1", "us-west-2"])
    assert.deepStrictEqual(globalTables(server), ["migrations", "database_identity"])
    assert.strictEqual(server.recordedConfig, "home us-east-1; regions us-east-1, us-west-2, eu-west-1")
    server.changes.length = 0
    await start(server, regionConfig)
    await configure(server.session(), regionConfig, "always")
    assert.deepStrictEqual(server.changes, [])
  })

  it("in two regions keeps the goal that two regions allow", async () => {
    const server = new FakeCockroachDb()
    const { regionConfig } = await start(server, { regions: REGION_CONFIG.regions.slice(0, 2), home: "us-west-2" })
    assert.deepStrictEqual([regionConfig.kind, server.primary, server.goal], ["applied", "us-west-2", "zone"])
  })
})

describe("a region configuration", () => {
  for (const sql of [
    /PRIMARY REGION/,
    /ADD REGION.*eu-west-1/,
    /SURVIVE/,
    /GLOBAL/,
    /SHOW REGIONS/,
    /SHOW DATABASES/
  ]) {
    it.each(["57014", "57P01"])(`that fails with %s at ${sql.source} is finished by the next attempt`, async (code) => {
      const server = serverWith({ fault: { sql, code } })
      assert.strictEqual((await start(server)).regionConfig.kind, "failed")
      assert.strictEqual(server.recordedConfig, "")
      server.fault = undefined
      assert.strictEqual((await configure(server.session(), REGION_CONFIG, "if-due")).regionConfig.kind, "applied")
      assert.deepStrictEqual([server.goal, server.regions], ["region", REGION_CONFIG.regions])
    })
  }

  it.each(["42501", "XXC02"])("that is refused with %s does not prevent the tables", async (code) => {
    const server = serverWith({ fault: { sql: /ALTER DATABASE/, code } })
    assert.strictEqual((await start(server)).regionConfig.kind, "refused")
    assert.isTrue(server.tables.has("progress"))
  })

  it("does not start if the cluster has other region names, and suggests the mapping", async () => {
    const clusterRegions = REGION_CONFIG.regions.map((region) => `aws-${region}`)
    const server = serverWith({ clusterRegions })
    assert.match(
      whyOf((await start(server)).regionConfig),
      /has no region us-east-1, .*set metadata\.regions: \{ us-east-1: aws-us-east-1, us-west-2: aws-us-west-2, /
    )
    assert.isUndefined(server.primary)
    await start(server, { regions: clusterRegions, home: "aws-us-east-1" })
    assert.deepStrictEqual([server.primary, server.goal], ["aws-us-east-1", "region"])
  })

  it("is repeated if it was recorded but the database lacks the goal", async () => {
    const server = new FakeCockroachDb()
    await start(server)
    server.goal = "zone"
    await start(server)
    assert.strictEqual(server.goal, "region")
  })

  it("adds a secondary region later, and can swap it with the primary region", async () => {
    const server = new FakeCockroachDb()
    await start(server)
    await start(server, { ...REGION_CONFIG, secondary: "us-west-2" })
    assert.strictEqual(server.secondary, "us-west-2")
    await start(server, { ...REGION_CONFIG, home: "us-west-2", secondary: "us-east-1" })
    assert.deepStrictEqual([server.primary, server.secondary], ["us-west-2", "us-east-1"])
  })

  it("leaves a primary region that an operator has moved, until `metadata migrate`", async () => {
    const server = new FakeCockroachDb()
    await start(server)
    server.primary = "eu-west-1"
    await start(server)
    assert.strictEqual(server.primary, "eu-west-1")
    await configure(server.session(), REGION_CONFIG, "always")
    assert.strictEqual(server.primary, "us-east-1")
  })
})

describe("a CockroachDB that locks new tables", () => {
  it("gets unlocked tables, which older agents can alter too", async () => {
    const server = serverWith({ locksNewTables: true })
    assert.strictEqual((await start(server)).regionConfig.kind, "applied")
    assert.isFalse([...server.tables.values()].some(({ isLocked }) => isLocked))
    assert.isFalse(server.changes.some((sql) => sql.includes("schema_locked")))
  })

  it("finishes the locked tables that an older agent has left", async () => {
    const server = serverWith({ locksNewTables: true })
    for (const name of ["migrations", "database_identity", "commit_log", "checkpoints", "missing_copies"]) {
      server.tables.set(name, { definition: "", isLocked: true, isGlobal: false })
    }
    assert.deepStrictEqual(await start(server), { regionConfig: { kind: "applied" }, logTtl: { kind: "applied" } })
    assert.include(server.tables.get("checkpoints")!.definition, "checkpoints_sizes")
    assert.include(server.tables.get("missing_copies")!.definition, "is_damaged")
    assert.lengthOf(globalTables(server), 2)
  })
})

describe("gc.ttlseconds of the log's tables", () => {
  it("is set by a later attempt after a refusal, which does not affect the region configuration", async () => {
    const server = serverWith({ fault: { sql: /CONFIGURE ZONE/, code: "0A000" } })
    const { regionConfig, logTtl } = await start(server)
    assert.deepStrictEqual([regionConfig.kind, logTtl.kind], ["applied", "refused"])
    server.fault = undefined
    await start(server)
    assert.deepStrictEqual(server.ttlSeconds, { commit_log: 600, checkpoints: 600 })
  })

  it("keeps an operator's value, and is still set for the other table", async () => {
    const server = new FakeCockroachDb()
    await start(server)
    server.ttlSeconds["commit_log"] = 14_400
    delete server.ttlSeconds["checkpoints"]
    await configure(server.session(), REGION_CONFIG, "always")
    assert.deepStrictEqual(server.ttlSeconds, { commit_log: 14_400, checkpoints: 600 })
  })
})
