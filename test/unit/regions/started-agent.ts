/** Starts an agent's membership and the cluster view that its clients get, on a metadata store and without sockets. */
import { Context, Effect, Exit, Layer, Scope } from "effect"
import { defaultSettings } from "#core/config/settings.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { ROLES } from "#core/model/agent-profile.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { LeaderPolicy } from "#core/ports/leader-policy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import * as View from "#regions/cluster-view.ts"
import { make, Membership } from "#regions/membership.ts"

export const TTL_MS = 3_000

let lastSession = 0
const entropy = Entropy.of({ uuid: () => (++lastSession).toString(16).padStart(12, "0").padEnd(32, "0") })

/** The peer directories of the agents that respond to requests, by session. */
const directories = new Map()

const linksOf = ({ self }) =>
  PeerLinks.of({
    link: ({ session }) => ({
      request: () =>
        Effect.suspend(() => {
          const asked = directories.get(session)
          if (asked === undefined) return Effect.fail({ reason: "Closed" })
          asked.met(self.session)
          const { addresses, risingEpoch, policy } = asked
          return Effect.succeed({ ...policy, addresses, secured: [], risingEpoch: risingEpoch.current })
        })
    }),
    openStream: () => Effect.die("nobody needs one here")
  })

/** The region configs in the log, which all agents share. */
let regionConfigs = new Map()
export const setRegions = (configs) => {
  regionConfigs = new Map(configs)
}

let topics = []
/** Sets the topics of all agents, as pairs of a topic id and a placement. */
export const setTopics = (placements) => {
  topics = placements.map(([topicId, placement]) => ({ topicId, configs: new Map([[PLACEMENT_CONFIG, placement]]) }))
}

export const state = {
  formatLevel: 6,
  usedLocalSets: new Set(["local=r1"]),
  topics: () => topics,
  configsOf: ({ type, name }) =>
    type === "topic" ? (topics.find(({ topicId }) => topicId === name)?.configs ?? new Map()) : regionConfigs
}

/** Returns the name of the listener for a region's clients. */
export const listenerOf = (region) => `for ${region}`

/** Returns the agent's services and an effect that stops it. `guests` lists other regions whose clients it serves. */
export const startAgent = Effect.fnUntraced(function* (
  store,
  {
    name,
    region = "r1",
    zone = `${region}-az1`,
    subnets = [],
    host = `${name}.test`,
    guests = [],
    regions = ["r1", "r2", "r3"],
    roles = ROLES,
    agentGroup,
    spreadsClients = defaultSettings.leaderSpreadEnabled,
    spreadsByAddress = defaultSettings.leaderSpreadByAddress
  }
) {
  const scope = yield* Scope.make()
  yield* Effect.addFinalizer((exit) => Scope.close(scope, exit))
  const agent = { name, region, zone, host, port: 9092, peerHost: host, peerPort: 7092 }
  const context = yield* make({
    agent,
    addresses: guests.map((clientsOf, index) => ({ clientsOf, protocol: "PLAINTEXT", host, port: 9093 + index })),
    profile: { roles, memoryBytes: 2 ** 30, agentGroup },
    ttlMs: TTL_MS
  }).pipe(Effect.provideService(MetadataStore, store), Effect.provideService(Entropy, entropy), Scope.provide(scope))
  const directory = Context.get(context, PeerDirectory)
  const policy = { keepsZones: true, spreadsClients, spreadsByAddress, subnets, isOverloaded: false }
  directories.set(directory.self.session, { ...directory, policy })
  const view = yield* Layer.build(
    View.layer({
      regions,
      listeners: [region, ...guests].map((clientsOf) => ({
        name: listenerOf(clientsOf),
        clientsOf,
        protocol: "PLAINTEXT"
      }))
    })
  ).pipe(
    Effect.provideService(PeerDirectory, directory),
    Effect.provideService(LeaderPolicy, { report: () => ({ ...policy }) }),
    Effect.provideService(PeerLinks, linksOf(directory)),
    Effect.provideService(FollowedLog, { tail: { state } }),
    Scope.provide(scope)
  )
  return {
    membership: Context.get(context, Membership),
    directory,
    policy,
    view: Context.get(view, ClusterView),
    stop: Scope.close(scope, Exit.void)
  }
})
