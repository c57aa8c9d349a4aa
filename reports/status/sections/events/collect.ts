/**
 * Records the changes of the cluster, so that a page shows what happened before it was opened.
 *
 * Every second, the agent compares a few lists in its memory with their previous contents. It sends no request for that.
 * An event consists of fixed words and names, so it cannot repeat a secret from an error message or a config. Each kind
 * of event has its own limit, so that many new topics do not displace a failover.
 */
import { Clock, Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { firstItemsText, isoTime } from "#core/model/text/formatting.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { statusLimits } from "../../limits.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { type Collector, defineSection } from "../../collector.ts"
import { type ClusterEvent, type EventsFields, section as view } from "./view.ts"

/** Returns the events since its previous call. */
type Watch = () => ReadonlyArray<Omit<ClusterEvent, "time">>

/** Describes a change, given its subject: `topic a`, or `topics a, b`. `was` is the verb that agrees with the subject. */
type Change = readonly [level: ClusterEvent["level"], text: (subject: string, was: string) => string]

export const section = defineSection(
  view,
  Effect.gen(function* () {
    const { state } = yield* CommitLog
    const { self, allMembers } = yield* PeerDirectory
    const { buckets } = yield* QuorumStatus
    const { drill } = yield* Agent
    const database = yield* LogCheck
    const clock = yield* Clock.Clock
    const sequencers = () => (state.holder ? [state.holder.name] : [])
    const snapshots = () => state.snapshots.taken
    const topics = () => state.topics()
    const watches = [
      watchAgents(allMembers, () => drainedRegions(state)),
      watch("sequencer", sequencers, (name) => [state.epoch, name], {
        added: ["info", (sequencer) => `${sequencer} took over the log`]
      }),
      watch("region", () => [...drainedRegions(state)], named, {
        added: ["info", (regions, was) => `${regions} ${was} drained`],
        removed: ["info", (regions) => `${regions} returned to service`]
      }),
      watch("bucket", () => buckets().flatMap(({ name, writes }) => (writes === "healthy" ? [] : name)), named, {
        added: ["warning", (failed) => `${failed} stopped accepting writes from ${self.name}`],
        removed: ["info", (failed) => `${failed} accepted writes from ${self.name} again`]
      }),
      watch("database", () => (database.silentMs() < statusLimits.readinessStaleMs ? [] : ["silent"]), named, {
        added: ["warning", () => `the metadata database stopped responding to ${self.name}`],
        removed: ["info", () => `the metadata database responded to ${self.name} again`]
      }),
      watch("topic", topics, ({ topicId, name }) => (isInternalTopic(name) ? undefined : [topicId, name]), {
        added: ["info", (subject, was) => `${subject} ${was} created`],
        removed: ["info", (subject, was) => `${subject} ${was} deleted`]
      }),
      watch("snapshot", snapshots, ({ snapshotId, name }) => [snapshotId, name], {
        added: ["info", (subject, was) => `${subject} ${was} taken`],
        removed: ["info", (subject, was) => `${subject} ${was} removed`]
      }),
      watch("drill", drill.running, ({ id, region }) => [id, `of ${region}`], {
        added: ["warning", (subject) => `a ${subject} started for one application`],
        removed: ["info", (subject) => `the ${subject} ended`]
      }),
      watch("format", () => [`level ${state.formatLevel}`], named, {
        added: ["info", (level) => `the log reached ${level}`]
      })
    ]
    return makeCollector(() => clock.currentTimeMillisUnsafe(), watches)
  })
)

export const makeCollector = (nowMs: () => number, watches: ReadonlyArray<Watch>): Collector<EventsFields> => {
  const since = isoTime(nowMs())
  const shown: Array<ClusterEvent> = []
  return {
    sample: () => {
      for (const event of watches.flatMap((changes) => changes())) {
        shown.unshift({ time: isoTime(nowMs()), ...event })
        const excess = shown.filter(({ kind }) => kind === event.kind)[statusLimits.statusEventsMax]
        if (excess !== undefined) shown.splice(shown.indexOf(excess), 1)
      }
    },
    collect: () => ({ events: { since, shown: [...shown] } })
  }
}

/** An agent of a drained region gives up its membership, although it keeps running. */
export const watchAgents = (members: () => ReadonlyArray<AgentRecord>, drained: () => ReadonlySet<string>): Watch => {
  const left: Change = ["warning", (agents) => `${agents} left the cluster`]
  const wasDrained: Change = ["info", (agents, was) => `${agents} ${was} drained`]
  return watch("agent", members, ({ session, name }) => [session, name], {
    added: ["info", (agents) => `${agents} joined the cluster`],
    removed: ({ region }) => (drained().has(region) ? wasDrained : left)
  })
}

/** Reports the items that enter or leave a list. `identify` returns undefined for an item that is ignored. */
export const watch = <Item>(
  kind: ClusterEvent["kind"],
  read: () => ReadonlyArray<Item>,
  identify: (item: Item) => readonly [id: string | number, name: string] | undefined,
  { added, removed }: { readonly added: Change; readonly removed?: Change | ((item: Item) => Change) }
): Watch => {
  const byId = (list: ReadonlyArray<Item>) =>
    new Map(
      list.flatMap((item) => {
        const identity = identify(item)
        return identity === undefined ? [] : [[identity[0], { name: identity[1], item }] as const]
      })
    )
  let items = read()
  let known = byId(items)
  const eventsOf = (change: typeof removed, present: typeof known, absent: typeof known): ReturnType<Watch> => {
    if (change === undefined) return []
    const changed = [...present].flatMap(([id, entry]) => (absent.has(id) ? [] : entry))
    const byChange = Map.groupBy(changed, ({ item }) => (typeof change === "function" ? change(item) : change))
    return Array.from(byChange, ([[level, text], same]) => {
      const list = firstItemsText(
        same.slice(0, statusLimits.statusNamesMax).map(({ name }) => name),
        same.length
      )
      return {
        kind,
        level,
        text: same.length === 1 ? text(`${kind} ${list}`, "was") : text(`${kind}s ${list}`, "were")
      }
    })
  }
  return () => {
    const [previous, before] = [items, known]
    items = read()
    // A long list, such as that of the topics, is the same array until it changes.
    if (items === previous) return []
    known = byId(items)
    return [...eventsOf(removed, before, known), ...eventsOf(added, known, before)]
  }
}

const named = (name: string) => [name, name] as const
