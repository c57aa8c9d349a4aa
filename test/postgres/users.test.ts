/**
 * Goal: `meridian users --config` works on PostgreSQL, before the first start and beside a sequencer that appends.
 * Method: the program as users run it, and agents in this process on the same database.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { credentialIdsIn } from "#core/security/authentication/credentials.ts"
import { startCluster } from "../integration/cluster.ts"
import { runMeridian } from "../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../unit/bin/temporary-directory.ts"
import { optionsOf, serverOf, serverUrl, temporaryDatabase } from "./postgres-store.ts"

it.live("users are set and deleted in the database", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const url = yield* temporaryDatabase(serverUrl())
    const directory = temporaryDirectory(onTestFinished)
    const fileWith = (name: string, text: string): string => {
      writeFileSync(join(directory, name), text)
      return join(directory, name)
    }
    const topology = {
      cluster: "test",
      regions: [{ name: "east" }],
      buckets: [{ name: "east", region: "east", url: "file:bucket" }],
      metadata: { url: `\${file:${fileWith("url", url)}}` }
    }
    const config = ["--config", fileWith("topology.yaml", JSON.stringify(topology))]
    const password = ["--password-file", fileWith("password", "secret")]
    const output = (...args: ReadonlyArray<string>) =>
      Effect.map(
        Effect.promise(() => runMeridian(...args, ...config)),
        ({ stdout, stderr }) => stdout + stderr
      )

    assert.include(yield* output("users", "list"), "meridian metadata migrate")
    yield* output("metadata", "migrate")
    assert.include(yield* output("users", "set", "first", ...password), "User:first can log in")

    const { agents } = yield* startCluster({
      metadata: yield* postgres.make(optionsOf(serverOf(url))),
      settings: { "log.poll.interval.ms": 100 }
    })
    const load = Effect.forever(Effect.delay(agents[1]!.log.submit({ kind: "allocate-producer-ids" }), 20))
    const underLoad = (...args: ReadonlyArray<string>) => Effect.raceFirst(output("users", ...args), load)
    assert.include(yield* underLoad("set", "second", ...password), "User:second can log in")
    assert.include(yield* underLoad("delete", "first"), "User:first can no longer log in")
    for (const { log } of agents) {
      yield* log.barrier
      assert.deepStrictEqual(
        Array.from(credentialIdsIn(log.state.security.credentials.rows), ({ user }) => user),
        ["second", "second"]
      )
    }
  })
)
