/**
 * An in-memory `LogPeers` for unit tests. It connects the agents of one shard, and injects network faults.
 *
 * A killed agent stays in the member list, as it would until its membership expires in the database. Its port refuses
 * connections, while a frozen agent never responds. Neither makes any progress, because its `backPressure` latch is
 * closed. A stream ends when the scope of either side closes.
 */
import { Effect, Latch } from "effect"
import {
  type IncomingStream,
  type LogMember,
  LogPeerError,
  type LogPeers,
  type SubmitStream
} from "#core/log/log-peers.ts"
import { limits } from "#core/model/limits.ts"
import { type LogServer } from "#core/log/sequenced-log.ts"

type LogServerService = LogServer["Service"]

interface Place {
  readonly member: LogMember
  server: LogServerService | undefined
  state: "up" | "gone" | "silent"
  readonly streams: Set<() => void>
  /** Open while the agent is running. */
  readonly backPressure: Latch.Latch
  /** If true, the agent sees no other members. This is set when the test ends. */
  isAlone: boolean
  /** Whether the other agents list this one. The agent itself knows only `memberUntilMs`. */
  isListed: boolean
  memberUntilMs: number
  isFenced: boolean
}

export interface EnteredMember {
  readonly peers: LogPeers["Service"]
  /** The agent's I/O must wait for this latch. */
  readonly backPressure: Latch.Latch
  readonly open: (server: LogServerService) => void
  /** Call this when the test ends, so that a killed or frozen agent does not attempt a handover, which takes time. */
  readonly dismiss: () => void
}

export class MemoryPeers {
  readonly homeRegion: string
  /** Applies to the members that enter after it is set. */
  secondaryRegion: string | undefined
  bucketsOnlyRegions: ReadonlyArray<string> | undefined
  /** While this is set, pings get no response, as on an overloaded machine. */
  dropsPings = false
  private readonly places = new Map<string, Place>()

  constructor(homeRegion: string) {
    this.homeRegion = homeRegion
  }

  /** Adds a member, and replaces any earlier member with the same name. */
  enter(member: LogMember): EnteredMember {
    const place: Place = {
      member,
      server: undefined,
      state: "up",
      streams: new Set(),
      backPressure: Latch.makeUnsafe(true),
      isAlone: false,
      isListed: true,
      memberUntilMs: Number.POSITIVE_INFINITY,
      isFenced: false
    }
    this.places.set(member.name, place)
    const peers: LogPeers["Service"] = {
      self: member,
      homeRegion: this.homeRegion,
      secondaryRegion: this.secondaryRegion,
      bucketsOnlyRegions: this.bucketsOnlyRegions,
      members: () =>
        [...this.places.values()]
          .filter((each) => each === place || (!place.isAlone && each.isListed))
          .map((each) => each.member)
          .sort((left, right) => left.nodeId - right.nodeId),
      allAgents() {
        return this.members()
      },
      membersRequestedAtMs: () => Number.POSITIVE_INFINITY,
      memberUntilMs: () => place.memberUntilMs,
      isFenced: () => place.isFenced,
      openStream: (other) => this.openStream(place, other),
      ping: (other) =>
        this.through(place, other, (server) => (this.dropsPings ? Effect.never : Effect.sync(server.ping))),
      delegate: (other, request) => this.through(place, other, (server) => server.perform(request)),
      sendUpdate: (other, update) =>
        this.through(place, other, (server) => Effect.sync(() => void server.update(update))).pipe(
          Effect.timeoutOrElse({
            duration: limits.updateTimeoutMs,
            orElse: () => Effect.fail(new LogPeerError({ reason: "Unreachable", member: other.name, cause: "timeout" }))
          })
        )
    }
    return {
      peers,
      backPressure: place.backPressure,
      open: (server) => {
        place.server = server
      },
      dismiss: () => {
        place.isAlone = place.state !== "up"
      }
    }
  }

  set(name: string, state: Place["state"]): void {
    const place = this.places.get(name)!
    place.state = state
    if (state === "up") place.backPressure.openUnsafe()
    else place.backPressure.closeUnsafe()
    if (state === "gone") for (const end of place.streams) end()
  }

  /** Sets whether the other agents see this one as a member. */
  setListed(name: string, isListed: boolean): void {
    const place = this.places.get(name)!
    place.isListed = isListed
    place.memberUntilMs = isListed ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY
  }

  setFenced(name: string, isFenced: boolean): void {
    this.places.get(name)!.isFenced = isFenced
  }

  private through<A>(
    from: Place,
    to: LogMember,
    use: (server: LogServerService) => Effect.Effect<A, LogPeerError>
  ): Effect.Effect<A, LogPeerError> {
    return Effect.suspend(() => {
      const place = this.places.get(to.name)
      if (from.state !== "up" || place?.state === "silent") return Effect.never
      if (place?.server === undefined || place.state === "gone" || place.member.session !== to.session) {
        return Effect.fail(new LogPeerError({ reason: "Gone", member: to.name, cause: "nobody listens" }))
      }
      return use(place.server)
    })
  }

  private openStream(from: Place, to: LogMember) {
    // The wait for an unresponsive agent is outside `acquireRelease`, so that it can be interrupted.
    return Effect.andThen(
      this.through(from, to, () => Effect.void),
      Effect.acquireRelease(
        Effect.sync(() => this.makeStream(from, to)),
        ({ end }) => Effect.sync(end)
      )
    ).pipe(Effect.map(({ stream }): SubmitStream => stream))
  }

  private makeStream(from: Place, to: LogMember) {
    const place = this.places.get(to.name)!
    const closeListeners = new Set<() => void>()
    let isOver = false
    const end = (): void => {
      if (isOver) return
      isOver = true
      place.streams.delete(end)
      from.streams.delete(end)
      for (const listener of closeListeners) listener()
    }
    place.streams.add(end)
    from.streams.add(end)
    const incoming: IncomingStream = {
      region: from.member.region,
      isRefused: false,
      waiting: 0,
      onClose: (listener) => {
        closeListeners.add(listener)
        return () => void closeListeners.delete(listener)
      }
    }
    const stream: SubmitStream = {
      reportQuorum: (report) =>
        this.through(from, to, (server) => Effect.sync(() => server.quorumReached(report, incoming))),
      send: (submitted) =>
        Effect.suspend(() =>
          isOver
            ? Effect.fail(new LogPeerError({ reason: "Unreachable", member: to.name, cause: "the stream is over" }))
            : this.through(from, to, (server) => server.submit(submitted, incoming))
        ),
      onClosed: (listener) => void closeListeners.add(listener)
    }
    return { stream, end }
  }
}
