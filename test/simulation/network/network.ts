/**
 * Implements the ports `Network` and `Connector` on the simulated network. Each host is a named machine, on which its
 * current process may listen.
 *
 * Connecting takes one round trip, or two with a pre-shared key, which both ends must have. Nothing is encrypted.
 * A machine without a listener refuses the connection. A vanished or unreachable machine
 * does not respond, and the attempt is repeated until the connector times out. The kernel of a frozen process
 * still accepts connections.
 */
import { Effect, Layer, type Scope } from "effect"
import { networkLimits } from "#backends/network/limits.ts"
import { ConnectError, Connector } from "#core/ports/connector.ts"
import {
  type AcceptedTransport,
  type Handshake,
  ListenError,
  Network,
  type ServerTls,
  type Transport
} from "#core/ports/network.ts"
import { type Place, type Process } from "../engine/process.ts"
import { type World } from "../engine/world.ts"
import { ConnectionEnd } from "./connection.ts"
import { type Links } from "./links.ts"

/** The pauses between attempts to reach an unresponsive machine, as in Linux. */
const CONNECT_AGAIN_MS = [1_000, 2_000, 4_000, 8_000]

interface Listener {
  readonly process: Process
  readonly onConnection: (transport: AcceptedTransport) => void
  readonly onRefused: (() => void) | undefined
  readonly connectionsMax: number
  readonly tls: ServerTls | undefined
  readonly ends: Set<ConnectionEnd>
}

interface Machine extends Place {
  isUp: boolean
  /** The machine's listeners, by port. */
  readonly listeners: Map<number, Listener>
}

export class SimNetwork {
  readonly #world: World
  readonly links: Links
  readonly #machines = new Map<string, Machine>()
  /** The open connection ends of each live process. */
  readonly #ends = new Map<Process, Set<ConnectionEnd>>()

  constructor(world: World, links: Links) {
    this.#world = world
    this.links = links
  }

  /** Returns the network ports of a process. Call this once, when the process starts. */
  layerOf(process: Process): Layer.Layer<Network | Connector> {
    this.#machineOf(process).isUp = true
    this.#ends.set(process, new Set())
    return Layer.mergeAll(
      Layer.succeed(Network, Network.of({ listen: (options) => this.#listen(process, options) })),
      Layer.succeed(Connector, Connector.of({ connect: (options) => this.#connect(process, options) }))
    )
  }

  /** Handles the death of a process. With `vanish`, its machine disappears too. */
  died(process: Process, manner: "reset" | "vanish"): void {
    const machine = this.#machineOf(process)
    for (const [port, listener] of machine.listeners) {
      if (listener.process === process) machine.listeners.delete(port)
    }
    if (manner === "vanish") machine.isUp = false
    const ends = this.#ends.get(process)
    this.#ends.delete(process)
    for (const end of ends ?? []) end.die(manner)
  }

  /** Resets the connections of the process whose peers satisfy `isBroken`, and returns their number. */
  resetConnections(process: Process, isBroken: (peer: Place) => boolean): number {
    let count = 0
    for (const end of this.#ends.get(process) ?? []) {
      if (end.other === undefined || !isBroken(end.other.process)) continue
      end.reset()
      count++
    }
    return count
  }

  connectionCount(process: Process): number {
    return this.#ends.get(process)?.size ?? 0
  }

  #machineOf(place: Place): Machine {
    const known = this.#machines.get(place.name)
    if (known !== undefined) return known
    const machine: Machine = { name: place.name, region: place.region, isUp: true, listeners: new Map() }
    this.#machines.set(place.name, machine)
    return machine
  }

  #listen(process: Process, options: Parameters<Network["Service"]["listen"]>[0]) {
    const { host, port, connectionsMax, onConnection, onRefused, tls } = options
    const { listeners } = this.#machineOf(process)
    return Effect.acquireRelease(
      Effect.suspend(() => {
        if (port <= 0 || listeners.has(port)) {
          return Effect.fail(new ListenError({ reason: "AddressInUse", host, port, cause: "the port is taken" }))
        }
        const listener: Listener = { process, onConnection, onRefused, connectionsMax, tls, ends: new Set() }
        listeners.set(port, listener)
        return Effect.succeed(listener)
      }),
      (listener) =>
        Effect.sync(() => {
          if (listeners.get(port) === listener) listeners.delete(port)
          for (const end of listener.ends) end.destroy()
        })
    ).pipe(Effect.as(port))
  }

  #connect(
    process: Process,
    { host, port, tls }: Parameters<Connector["Service"]["connect"]>[0]
  ): Effect.Effect<Transport, ConnectError, Scope.Scope> {
    const errorOf = (reason: ConnectError["reason"]): ConnectError =>
      new ConnectError({ reason, host, port, cause: `${reason} in the simulation` })
    const attempt = Effect.callback<ConnectionEnd, ConnectError>((resume) => {
      const attempt: Attempt = {
        process,
        host,
        port,
        sharedKey: tls?.sharedKey,
        isOver: false,
        count: 0,
        end: () => {}
      }
      attempt.end = (outcome) => {
        if (attempt.isOver) {
          if (outcome instanceof ConnectionEnd) outcome.destroy()
          return
        }
        attempt.isOver = true
        resume(outcome instanceof ConnectionEnd ? Effect.succeed(outcome) : Effect.fail(errorOf(outcome)))
      }
      this.#knock(attempt)
      return Effect.sync(() => {
        attempt.isOver = true
      })
    })
    return Effect.acquireRelease(
      Effect.timeoutOrElse(attempt, {
        duration: networkLimits.clientConnectTimeoutMs,
        orElse: () => Effect.fail(errorOf("TimedOut"))
      }),
      (end) => Effect.sync(() => end.destroy()),
      { interruptible: true }
    )
  }

  /** Sends one SYN, and repeats it if there is no response. */
  #knock(attempt: Attempt): void {
    const { process, host } = attempt
    const machine = this.#machines.get(host)
    if (machine === undefined) {
      this.#world.after(1, process, () => attempt.end("NameNotFound"))
      return
    }
    const again = this.#world.after(CONNECT_AGAIN_MS[attempt.count] ?? 16_000, process, () => {
      if (attempt.isOver) return
      attempt.count++
      this.#knock(attempt)
    })
    // The link does not retransmit a lost handshake packet. The timer `again` does that.
    this.#world.after(this.links.oneWayMs(process, machine), undefined, () => {
      if (!machine.isUp || this.links.isCut(process, machine)) return
      const listener = machine.listeners.get(attempt.port)
      const end = listener === undefined ? undefined : this.#accept(listener, attempt)
      const trips = end !== undefined && attempt.sharedKey !== undefined ? 3 : 1
      this.#world.after(trips * this.links.oneWayMs(machine, process), process, () => {
        if (this.links.isCut(machine, process)) return
        again.run = undefined
        attempt.end(end ?? "Refused")
      })
    })
  }

  /** Creates a connection, and returns the client's end. */
  #accept(listener: Listener, { process: client, port, sharedKey }: Attempt): ConnectionEnd | "Insecure" | undefined {
    if (sharedKey !== undefined && listener.tls?.sharedKey?.().equals(sharedKey) !== true) return "Insecure"
    const ends = this.#ends.get(listener.process)
    const clientEnds = this.#ends.get(client)
    if (ends === undefined || clientEnds === undefined) return undefined
    const shared = { links: this.links, isMachineUp: (place: Place) => this.#machineOf(place).isUp }
    const accepted = new ConnectionEnd({ ...shared, process: listener.process, peerName: client.name })
    const opened = new ConnectionEnd({ ...shared, process: client, peerName: `${listener.process.name}:${port}` })
    accepted.other = opened
    opened.other = accepted
    if (sharedKey !== undefined) {
      const handshake: Handshake = (done) => done(accepted)
      Object.assign(accepted, { tls: { hasSharedKey: true }, handshake })
      Object.assign(opened, { tls: { hasSharedKey: true } })
    }
    if (listener.ends.size >= listener.connectionsMax) {
      accepted.destroy()
      listener.onRefused?.()
      return opened
    }
    this.#keep(accepted, ends)
    this.#keep(accepted, listener.ends)
    this.#keep(opened, clientEnds)
    this.#world.task(listener.process, () => {
      if (accepted.state === "open") listener.onConnection(accepted)
    })
    return opened
  }

  #keep(end: ConnectionEnd, ends: Set<ConnectionEnd>): void {
    ends.add(end)
    end.onClose(() => ends.delete(end))
  }
}

interface Attempt {
  readonly process: Process
  readonly host: string
  readonly port: number
  readonly sharedKey: Buffer | undefined
  isOver: boolean
  count: number
  end: (outcome: ConnectionEnd | ConnectError["reason"]) => void
}
