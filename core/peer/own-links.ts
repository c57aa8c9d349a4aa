/** Opens this agent's links to the other agents, under its own identity. */
import { Effect, Layer } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { assert } from "#core/model/assert.ts"
import { type Connector } from "#core/ports/connector.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { PeerLinks } from "./peer-links.ts"
import { PeerSecurity } from "./peer-security.ts"

/** Provides this agent's links to the other agents. */
export const linksLayer = ({
  shard
}: {
  readonly shard: number
}): Layer.Layer<PeerLinks, never, FollowedLog | PeerDirectory | Connector | Metrics> =>
  Layer.unwrap(
    Effect.gen(function* () {
      const own = yield* ownIdentity(shard)
      const directory = yield* PeerDirectory
      return PeerLinks.layer({ ...own, members: directory.allAgents })
    })
  )

/**
 * Reads this agent's identity and the cluster id. The cluster id is in the genesis entry, which only the first shard
 * has, and which `FollowedLog` has already applied.
 */
export const ownIdentity = Effect.fnUntraced(function* (shard: number) {
  const { self } = yield* PeerDirectory
  const { clusterId } = (yield* FollowedLog).tail.state
  assert(clusterId !== undefined, `shard ${shard} has no genesis`)
  return { self, clusterId, security: yield* PeerSecurity }
})
