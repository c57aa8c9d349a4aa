/** Mutations of who holds the log. */
import { amplifier, THROUGHOUT, withOnlyFaults, withScenario } from "./amplifiers.ts"
import { type Mutation } from "./mutation.ts"

export const FAILOVER_MUTATIONS: ReadonlyArray<Mutation> = [
  {
    name: "waits-for-silence",
    doc: "an agent that stops waits until its clients fall silent, and cuts off those that never do",
    edits: [
      {
        file: "regions/leaving.ts",
        find: "  yield* endConnections(0)\n",
        replace: "  yield* endConnections(regionLimits.leaveQuietMs)\n"
      },
      // No connection is idle for this long before the agent's deadline.
      amplifier({ file: "regions/limits.ts", find: "leaveQuietMs: 500", replace: "leaveQuietMs: 10_000" }),
      // The listeners redirect no client, so most clients are still connected at the end.
      amplifier({ file: "core/agent/redirect-clients.ts", find: "yield* now < before ?", replace: "yield* false ?" })
    ],
    scenario: "stops",
    caughtBy: ["led-away"]
  },
  {
    name: "refused-and-well",
    doc: "a sequencer whose appends the database refuses at once says that it gets on",
    edits: [
      {
        file: "core/log/sequencer/pipeline.ts",
        find: "      health.failed(this.nowMs, oldest.slot.row.entry.length, why)\n",
        replace: ""
      }
    ],
    scenario: "failing",
    caughtBy: ["available"]
  },
  {
    name: "home-again-and-again",
    doc: "an agent at home gets the log back after the same time, however often it got nowhere with it",
    edits: [
      {
        file: "core/log/sequencer/failover.ts",
        find: "pauseAfter(this.countOf(session) + 1, backoff)",
        replace: "pauseAfter(1, backoff)"
      },
      // The only agent of the home region looks healthy, but cannot append.
      withScenario({ agentsPerRegion: [1, 1, 1] }),
      withOnlyFaults({
        ...THROUGHOUT,
        fault: { kind: "database-fails-agent", agent: "east-agent1", manner: "large-hang" }
      })
    ],
    scenario: "failing",
    caughtBy: ["available"]
  }
]
