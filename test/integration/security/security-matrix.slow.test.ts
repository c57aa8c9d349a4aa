// Goal: every API lets in and refuses whom Apache Kafka does, with the same answers, and a refused request changes nothing.
// Method: the matrix of test/compat/security against one agent, compared with a recording of Kafka's answers.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { advertisedVersions } from "#core/agent/kafka-dispatcher.ts"
import { allowed } from "../../compat/security/allowed.ts"
import { Credentials } from "../../compat/security/credentials.ts"
import { playMatrix, rows } from "../../compat/security/matrix.ts"
import { MATRIX_SETTINGS, mismatches, readRecording } from "../../compat/security/recording.ts"
import { type SecuredBroker } from "../../compat/security/secured-broker.ts"
import { setInDatabase } from "../../samples/scram-users.ts"
import { REGIONS, settingsOf, startAgent } from "../cluster.ts"

describe("the security matrix", () => {
  it("has a row for every API that is served", () => {
    const missing = advertisedVersions.filter(({ apiKey }) => !rows.some(({ api }) => api.key === apiKey))
    assert.deepStrictEqual(missing, [], "add rows as test/compat/README.md says")
  })

  it.live("is answered as by Apache Kafka", () =>
    Effect.gen(function* () {
      const dir = mkdtempSync(join(tmpdir(), "meridian-matrix-"))
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(dir, { recursive: true })))
      const credentials = new Credentials(dir)
      const settings = settingsOf({ ...credentials.settings, ...MATRIX_SETTINGS, "acl.mode": "enforce" })
      const metadata = yield* makeMemoryMetadata
      // Raises the format level, for which the first request would wait some seconds.
      yield* setInDatabase(metadata, { user: "first", password: "unused" })
      const stores = REGIONS.map((name) => ({
        name,
        region: name,
        zone: name,
        store: makeMemoryBucket({ bucket: name })
      }))
      const agent = yield* startAgent({
        name: "only",
        region: REGIONS[0],
        settings,
        metadata,
        stores,
        protocols: ["SSL", "SASL_SSL"]
      })
      const ports = agent.ports as SecuredBroker["ports"]
      const answers = yield* Effect.promise(() => playMatrix({ name: "Meridian", credentials, ports }))
      const found = mismatches(readRecording(), answers, allowed)
      assert(found.length === 0, found.join("\n"))
    })
  )
})
