/**
 * Goal: `meridian buckets check` passes buckets that do what Meridian needs, and names what others do not do, with the fix.
 * Method: directories, memory, and S3 of the in-process fake with single permissions taken away; credentials by the SDK's
 * own chain.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { type CheckedBucket, checkBucket, movesOf, reportOf } from "../../../../../bin/commands/buckets/check.ts"
import { startAzureFake } from "../../../../peers/object-stores/azure-fake.ts"
import { startGcsFake } from "../../../../peers/object-stores/gcs-fake.ts"
import { type S3Fake, startS3Fake } from "../../../../peers/object-stores/s3-fake.ts"
import { scopedFake } from "../../../../peers/object-stores/scoped-fake.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const PLAIN = "plain-bucket"
const EXPRESS = "express--use1-az4--x-s3"
let fake: S3Fake

beforeAll(async () => {
  fake = await startS3Fake({ buckets: [PLAIN, EXPRESS] })
  process.env["AWS_ACCESS_KEY_ID"] = fake.accessKeyId
  process.env["AWS_SECRET_ACCESS_KEY"] = fake.secretAccessKey
})
afterAll(async () => {
  delete process.env["AWS_ACCESS_KEY_ID"]
  delete process.env["AWS_SECRET_ACCESS_KEY"]
  await fake.http.close()
})

const checkedAt = (location: TopologyBucket["location"]) =>
  Effect.scoped(checkBucket({ name: "east", region: "r", zone: "r", location }))

const s3 = (bucket = PLAIN): TopologyBucket["location"] => ({
  kind: "s3",
  bucket,
  prefix: "p/",
  endpoint: fake.endpoint,
  pathStyle: true
})

const problemsOf = (bucket: CheckedBucket): Record<string, string> =>
  Object.fromEntries(bucket.steps.flatMap(({ name, problem }) => (problem === undefined ? [] : [[name, problem]])))

describe("a bucket that does all that is needed", () => {
  const locations: ReadonlyArray<readonly [kind: string, location: () => TopologyBucket["location"]]> = [
    [
      "file",
      () => {
        const directory = join(temporaryDirectory(), "bucket")
        mkdirSync(directory)
        return { kind: "file", directory, fsync: false }
      }
    ],
    ["memory", () => ({ kind: "memory" })],
    ["s3", () => s3()],
    [
      "s3-express",
      () => ({
        kind: "s3-express",
        bucket: EXPRESS,
        zoneId: "use1-az4",
        prefix: "",
        region: "us-east-1",
        endpoint: fake.endpoint
      })
    ]
  ]
  for (const [kind, location] of locations) {
    it.live(`of kind ${kind} passes, and holds nothing afterwards`, () =>
      Effect.gen(function* () {
        const checked = yield* checkedAt(location())
        assert.deepStrictEqual(problemsOf(checked), {})
        assert.strictEqual(checked.steps.length, 12)
        assert.strictEqual(fake.objects(PLAIN).size + fake.objects(EXPRESS).size, 0)
      })
    )
  }
})

describe("a bucket of Google's", () => {
  it.live("passes also where it refuses to change an object twice within a second", () =>
    Effect.gen(function* () {
      const google = yield* scopedFake(() => startGcsFake({ bucket: PLAIN }))
      const fault = { kind: "status", when: "before", status: 429, code: "rateLimitExceeded" } as const
      // The put of a key that is taken; behind it and eight that race, the one that replaces.
      for (const skip of [1, 10]) google.http.add({ operation: "put", skip, times: 1, fault })
      google.http.add({ operation: "delete", times: 1, fault })
      const checked = yield* checkedAt({ kind: "gcs", bucket: PLAIN, prefix: "", endpoint: google.url })
      assert.deepStrictEqual(problemsOf(checked), {})
    })
  )
})

describe("a bucket that keeps what is deleted", () => {
  const startGoogle = (keeps: number | "versions") => scopedFake(() => startGcsFake({ bucket: PLAIN, keeps }))

  it.live("of S3, by its versions, passes with a warning and the fix", () =>
    Effect.gen(function* () {
      fake.settings.isVersioned = true
      const checked = yield* checkedAt(s3())
      fake.settings.isVersioned = false
      assert.deepStrictEqual(problemsOf(checked), {})
      const text = reportOf([checked])
      assert.match(
        text,
        /\nwarning: east: deleted objects are retained as old versions, and billed: add a lifecycle rule/
      )
      assert.isUndefined((yield* checkedAt(s3())).warning)
    })
  )

  it.live("of Google, softly or by its versions, says for how long", () =>
    Effect.gen(function* () {
      for (const [keeps, warning] of [
        [7, /for 7 days as soft-deleted objects, and billed: .*gs:\/\/plain-bucket --clear-soft-delete/],
        ["versions", /as old versions, and billed: .*--no-versioning/]
      ] as const) {
        const { url } = yield* startGoogle(keeps)
        const checked = yield* checkedAt({ kind: "gcs", bucket: PLAIN, prefix: "p/", endpoint: url })
        assert.deepStrictEqual(problemsOf(checked), {})
        assert.match(checked.warning ?? "", warning)
      }
    })
  )

  it.live("of Azure says for how long", () =>
    Effect.gen(function* () {
      const azure = yield* scopedFake(() =>
        startAzureFake({ account: "acct", container: "segments", softDeleteDays: 14 })
      )
      process.env["AZURE_STORAGE_KEY_ACCT"] = Buffer.alloc(64, 5).toString("base64")
      yield* Effect.addFinalizer(() => Effect.sync(() => delete process.env["AZURE_STORAGE_KEY_ACCT"]))
      const location = {
        kind: "azure",
        account: "acct",
        container: "segments",
        prefix: "",
        endpoint: azure.url
      } as const
      const { warning } = yield* checkedAt(location)
      assert.match(warning ?? "", /for 14 days as soft-deleted objects.*turn soft delete for blobs off in account acct/)
    })
  )
})

describe("a bucket that lacks something", () => {
  it.live("says which permission, of each operation, and goes on with the others", () =>
    Effect.gen(function* () {
      fake.settings.isDenied = (operation) => operation === "delete" || operation === "list"
      const checked = yield* checkedAt(s3())
      fake.settings.isDenied = () => false
      fake.objects(PLAIN).clear()
      const problems = problemsOf(checked)
      assert.deepStrictEqual(Object.keys(problems), ["list", "delete"])
      assert.match(problems["list"]!, /AccessDenied.*allow s3:ListBucket on arn:aws:s3:::plain-bucket/)
      assert.match(problems["delete"]!, /allow s3:DeleteObject on arn:aws:s3:::plain-bucket\/p\/\*/)
    })
  )

  it.live("says that a store overwrites what must not be overwritten", () =>
    Effect.gen(function* () {
      fake.settings.ignoresConditions = true
      const checked = yield* checkedAt(s3())
      fake.settings.ignoresConditions = false
      fake.objects(PLAIN).clear()
      assert.match(problemsOf(checked)["again"] ?? "", /succeeded: it must be refused \(AlreadyExists\)/)
      assert.match(problemsOf(checked)["race"] ?? "", /8 of 8 concurrent PUTs of one key succeeded/)
    })
  )

  it.live("that is not there says so once", () =>
    Effect.gen(function* () {
      const checked = yield* checkedAt(s3("no-such-bucket"))
      assert.deepStrictEqual(
        checked.steps.map(({ name }) => name),
        ["open"]
      )
      assert.match(problemsOf(checked)["open"]!, /create the bucket no-such-bucket/)
    })
  )
})

describe("the report", () => {
  it("names the cluster of each bucket that has an identity", () => {
    const text = reportOf([
      { name: "east", kind: "s3", steps: [], cluster: "0a".repeat(16) },
      { name: "west", kind: "s3", steps: [], cluster: undefined }
    ])
    assert.include(text, `\n\neast belongs to cluster ${"0a".repeat(16)}\n`)
    assert.notInclude(text, "west belongs to")
  })

  it("warns where two names may lead to one bucket", () => {
    const bucket = { kind: "s3", steps: [], cluster: "0a" }
    const text = reportOf([
      { ...bucket, name: "east", incarnation: "x" },
      { ...bucket, name: "west", incarnation: "x" },
      { ...bucket, name: "old", incarnation: "" },
      { ...bucket, name: "older", incarnation: "" }
    ])
    assert.match(text, /\nwarning: west has the same identity as east: if both point to one bucket/)
    assert.notMatch(text, /warning: old/)
  })

  it("is a table of milliseconds, and below it what fails, the same reason once", () => {
    const text = reportOf([
      {
        name: "east",
        kind: "s3",
        steps: [
          { name: "open", ms: 1.25, problem: undefined },
          { name: "put", ms: 3, problem: undefined }
        ]
      },
      {
        name: "west-2",
        kind: "file",
        steps: [
          { name: "open", ms: 2, problem: undefined },
          { name: "put", ms: 1, problem: "StorageFull: full" },
          { name: "again", ms: 1, problem: "StorageFull: full" }
        ]
      }
    ])
    assert.strictEqual(
      text,
      [
        "bucket  kind  open ms  missing  put     again   race  replace  get  range  last  head  list  delete",
        "east    s3    1.3      -        3.0     -       -     -        -    -      -     -     -     -",
        "west-2  file  2.0      -        FAILED  FAILED  -     -        -    -      -     -     -     -",
        "",
        "west-2, put, again: StorageFull: full",
        ""
      ].join("\n")
    )
  })
})

describe("sets whose segments move", () => {
  it("are told in a line each, others not", () => {
    const set = { name: "quorum", buckets: ["a", "b", "c"], writes: 2, failureDomain: "zone" as const }
    assert.strictEqual(movesOf(new Map([["quorum", set]])), "")
    assert.strictEqual(
      movesOf(new Map([["quorum", { ...set, moves: { to: ["r"], holdMs: 1_200_000 } }]])),
      "set quorum: segments go to a, b, c (2 must acknowledge), move to r, and are deleted from the first buckets after 1200 s\n"
    )
  })
})
