/** `meridian metadata check --archive`. It changes nothing, and agents may be running. */
import { Effect } from "effect"
import * as Entropy from "#backends/entropy.ts"
import { Entropy as EntropyPort } from "#core/ports/entropy.ts"
import { readTopology } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { readKeyCustody } from "../../security/agent-credentials.ts"
import { openAll } from "../shared/offline-buckets.ts"
import { openLog } from "../shared/offline-log.ts"
import { linesText, listed, print, quietly, report } from "../shared/output.ts"
import { proveArchive } from "./archive-proof.ts"
import { openToRead } from "./metadata.ts"

export const checkArchive = Effect.fnUntraced(function* (config: TopologySource) {
  const declared = yield* readTopology(config)
  const store = yield* openToRead(declared, "report")
  const found = yield* openAll(declared, yield* openLog(store), true)
  for (const { name, problem } of found)
    if (problem !== undefined) yield* print(`bucket ${name} is skipped: ${problem}\n`)
  yield* print("comparing the archive with the database\n")
  const proof = yield* proveArchive({
    store,
    declared,
    buckets: found.flatMap(({ bucket }) => bucket ?? []),
    entropy: yield* Effect.provide(EntropyPort, Entropy.layer),
    custody: yield* readKeyCustody(declared)
  })
  const { timeline, seq, pages, lists, differences } = proof
  const isEqual = differences.length === 0
  const compared = `compared the log state at row ${seq} of timeline ${timeline}, ${pages} index pages and ${lists} segment lists`
  const text = linesText([
    compared,
    ...listed("differences", differences),
    ...(isEqual ? ["the archive rebuilds the database"] : [])
  ])
  const fix =
    "the archive differs from the database: stop the agents, and run `meridian metadata recover --without-archive --accept --accept-gaps`, which writes it again"
  return yield* report({ isEqual, ...proof }, () => text, isEqual ? undefined : fix)
}, quietly)
