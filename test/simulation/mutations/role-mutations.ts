/** Mutations of how roles divide the work among agents. */
import { type Mutation } from "./mutation.ts"

export const ROLE_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "all-agents-advertised",
    doc: "the metadata lists agents that do not have the role serve",
    edits: [{ file: "regions/cluster-view.ts", find: 'hasRole(agent, "serve")', replace: "true" }],
    scenario: "pools",
    caughtBy: ["roles"]
  },
  {
    name: "sequencer-stays-at-home",
    doc: "a sequencer in the home region never hands over to an agent with the role sequence",
    edits: [
      {
        file: "core/log/sequencer/failover-watch.ts",
        find: "agentRankOf(peers, peers.self) === 0",
        replace: "agentRankOf(peers, peers.self) < 2"
      }
    ],
    scenario: "pools",
    caughtBy: ["roles"]
  },
  {
    name: "all-agents-repair",
    doc: "all agents of a bucket's region repair and scrub it",
    edits: [
      {
        file: "replication/copies/owners.ts",
        find: "  return nearestAgents(agents, [[target.region], ",
        replace:
          "  const near = agents.filter(({ region }) => region === target.region)\n  if (near.length > 0) return near\n  return nearestAgents(agents, [[target.region], "
      }
    ],
    scenario: "pools",
    caughtBy: ["roles"]
  },
  {
    name: "all-agents-mirror",
    doc: "all agents copy the partitions of a mirror",
    edits: [
      {
        file: "replication/mirror/mirrored-topic.ts",
        find: 'agentsForRole("mirror", candidates)',
        replace: "candidates"
      }
    ],
    scenario: "pools",
    caughtBy: ["roles"]
  },
  {
    name: "no-fallback-for-roles",
    doc: "no agent does the work of a missing role",
    edits: [
      {
        file: "core/model/agent-profile.ts",
        find: 'having : preferring(eligible, (agent) => hasRole(agent, "serve"))',
        replace: 'having : role === "serve" ? eligible : []'
      }
    ],
    scenario: "pools",
    caughtBy: ["liveness", "healed", "merged", "compacted", "freed", "orphans-gone"]
  }
]
