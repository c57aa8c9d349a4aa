// Goal: rows reach every agent through few messages from the sequencer, and a relay forgets agents that have left.
// Method: the test controls a broadcaster's member list, and records its messages.
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, FiberSet } from "effect"
import { TestClock } from "effect/testing"
import { logLimits } from "#core/log/limits.ts"
import { Broadcaster } from "#core/log/sequencer/broadcaster.ts"
import { type LogMember, LogPeerError, type LogPeers, type LogUpdate } from "#core/log/log-peers.ts"
import { groupMemberOf } from "../../../samples/profiles.ts"
import { idOf, rowAfter, stateWithTopic } from "../log-builders.ts"

const memberOf = (nodeId: number): LogMember => ({
  name: `agent-${nodeId}`,
  session: idOf("nonce", nodeId),
  nodeId,
  region: "west"
})

describe("a broadcaster that relays", () => {
  it.effect("relays to the agents that the update lists, and forgets agents that have left", () =>
    Effect.gen(function* () {
      const [self, second, third] = [1, 2, 3].map(memberOf) as [LogMember, LogMember, LogMember]
      let members: ReadonlyArray<LogMember> = [self, second, third]
      const told: Array<string> = []
      const peers: LogPeers["Service"] = {
        self,
        homeRegion: "east",
        members: () => members,
        membersRequestedAtMs: () => 0,
        memberUntilMs: () => Infinity,
        isFenced: () => false,
        openStream: () => Effect.die("not opened"),
        ping: () => Effect.die("not asked"),
        sendUpdate: ({ name }) => Effect.sync(() => void told.push(name))
      }
      const clock = yield* Clock.Clock
      const broadcaster = new Broadcaster({ peers, clock, run: (effect) => Effect.runSync(effect) })
      const update: LogUpdate = { epoch: 1, tailSeq: 5, rows: [], relayTo: [self.nodeId, second.nodeId] }
      broadcaster.relay(update)
      assert.deepEqual(told, [second.name])
      assert.isTrue(broadcaster.isResponsive(second))
      assert.isFalse(broadcaster.isResponsive(third))
      members = [self, third]
      broadcaster.relay({ ...update, relayTo: [third.nodeId] })
      assert.deepEqual(told, [second.name, third.name])
      assert.isTrue(broadcaster.isResponsive(third))
      assert.isFalse(broadcaster.isResponsive(second), "its mailbox is gone")
    })
  )
})

describe("the sequencer's broadcaster in a region with many agents", () => {
  const ROW = rowAfter(stateWithTopic(), [])

  /** Returns a function that broadcasts a row, and returns each recipient followed by the agents that it relays to. */
  const broadcasterAmong = Effect.fnUntraced(function* (others: number, failingNodeId?: number) {
    const members = Array.from({ length: 1 + others }, (_, nodeId) => memberOf(nodeId))
    const sent: Array<ReadonlyArray<number>> = []
    const sendUpdate: LogPeers["Service"]["sendUpdate"] = ({ name, nodeId }, { relayTo }) => {
      sent.push([nodeId, ...relayTo])
      if (nodeId !== failingNodeId) return Effect.void
      return Effect.fail(new LogPeerError({ reason: "Gone", member: name, cause: "killed" }))
    }
    const peers = { self: members[0], members: () => members, sendUpdate } as LogPeers["Service"]
    const broadcaster = new Broadcaster({ peers, clock: yield* Clock.Clock, run: (effect) => Effect.runSync(effect) })
    return (kind: "rows" | "heartbeat" = "rows") => {
      if (kind === "rows") broadcaster.broadcast({ epoch: 1, tailSeq: ROW.seq, rows: [ROW] })
      else broadcaster.heartbeat({ epoch: 1, tailSeq: ROW.seq })
      return sent.splice(0)
    }
  })

  it.effect("sends rows directly to as many as eight agents", () =>
    Effect.gen(function* () {
      assert.deepEqual((yield* broadcasterAmong(8))(), [[1], [2], [3], [4], [5], [6], [7], [8]])
    })
  )

  it.effect("reaches 44 agents through six relays, and sends heartbeats directly", () =>
    Effect.gen(function* () {
      const broadcast = yield* broadcasterAmong(44)
      const groups = broadcast()
      assert.lengthOf(groups, 6)
      const all = Array.from({ length: 44 }, (_, index) => index + 1)
      assert.sameMembers(groups.flat(), all)
      assert.lengthOf(broadcast("heartbeat"), 44)
    })
  )

  it.effect("replaces a relay that has failed", () =>
    Effect.gen(function* () {
      const broadcast = yield* broadcasterAmong(9, 1)
      assert.deepEqual(broadcast()[0], [1, 3, 5, 7, 9])
      assert.deepEqual(broadcast()[0], [3, 1, 5, 7, 9])
    })
  )
})

describe("the sequencer's broadcaster at a high rate of entries", () => {
  const ROW = rowAfter(stateWithTopic(), [])
  const INTERVAL_MS = 1_000 / logLimits.remoteUpdatesPerSecond

  /** Returns a broadcaster that has used up its burst. `sent` lists the region and row count of each update. */
  const setUp = Effect.gen(function* () {
    const members = ["home", "home", "east", "west"].map((region, nodeId) => ({ ...memberOf(nodeId), region }))
    const sent: Array<string> = []
    const sendUpdate: LogPeers["Service"]["sendUpdate"] = ({ region }, { rows }) =>
      Effect.sync(() => void sent.push(`${region} ${rows.length}`))
    const peers = { self: members[0], members: () => members, sendUpdate } as unknown as LogPeers["Service"]
    const run = yield* FiberSet.makeRuntime<never, void>()
    const broadcaster = new Broadcaster({ peers, clock: yield* Clock.Clock, run: (effect) => void run(effect) })
    const broadcast = (isKept = false) => broadcaster.broadcast({ epoch: 1, tailSeq: 1, rows: [{ ...ROW, isKept }] })
    for (let count = 0; count < logLimits.remoteUpdatesBurst; count++) broadcast()
    assert.lengthOf(sent.splice(0), 3 * logLimits.remoteUpdatesBurst)
    return { broadcaster, broadcast, sent }
  })

  it.effect("combines the rows for other regions, and does not delay those for its own region", () =>
    Effect.gen(function* () {
      const { broadcast, sent } = yield* setUp
      for (let round = 0; round < 2; round++) {
        broadcast()
        broadcast()
        yield* TestClock.adjust(INTERVAL_MS - 1)
        assert.deepEqual(sent.splice(0), ["home 1", "home 1"])
        yield* TestClock.adjust(1)
        assert.sameMembers(sent.splice(0), ["east 2", "west 2"])
      }
    })
  )

  it.effect("sends rows at once to a region that is waiting for them, and does not delay its later rows", () =>
    Effect.gen(function* () {
      const { broadcaster, broadcast, sent } = yield* setUp
      for (let count = 0; count < 3; count++) {
        broadcast()
        broadcaster.expedite("east")
        assert.deepEqual(sent.splice(0), ["home 1", "east 1"])
      }
      yield* TestClock.adjust(INTERVAL_MS)
      assert.deepEqual(sent.splice(0), ["west 3"])
      broadcast()
      assert.deepEqual(sent, ["home 1", "east 1"])
    })
  )

  it.effect("sends the queued rows with a row that starts an epoch, and with a heartbeat", () =>
    Effect.gen(function* () {
      const { broadcaster, broadcast, sent } = yield* setUp
      broadcast()
      broadcast(true)
      assert.deepEqual(sent.splice(0), ["home 1", "home 1", "east 2", "west 2"])
      broadcast()
      broadcaster.heartbeat({ epoch: 1, tailSeq: 1 })
      assert.deepEqual(sent, ["home 1", "home 0", "east 1", "west 1"])
    })
  )
})

describe("the sequencer's broadcaster in a cluster with an agent group", () => {
  it.effect("relays only through production agents, and otherwise sends to each agent directly", () =>
    Effect.gen(function* () {
      const far = [groupMemberOf(1, "east"), { ...memberOf(2), region: "east" }]
      const members = [memberOf(0), ...far, groupMemberOf(3, "north"), groupMemberOf(4, "north")]
      const sent: Array<ReadonlyArray<number>> = []
      const sendUpdate: LogPeers["Service"]["sendUpdate"] = ({ nodeId }, { relayTo }) =>
        Effect.sync(() => void sent.push([nodeId, ...relayTo]))
      const peers = { self: members[0], members: () => members, sendUpdate } as LogPeers["Service"]
      const broadcaster = new Broadcaster({ peers, clock: yield* Clock.Clock, run: (effect) => Effect.runSync(effect) })
      const row = rowAfter(stateWithTopic(), [])
      broadcaster.broadcast({ epoch: 1, tailSeq: row.seq, rows: [row] })
      assert.deepEqual(sent, [[2, 1], [3], [4]])
    })
  )
})
