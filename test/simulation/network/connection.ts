/**
 * A simulated TCP connection. Each end has the buffers that a kernel would keep for it.
 *
 * As in TCP, bytes arrive in order and exactly once, or the connection ends. Bytes that do not fit into the send window
 * stay with the writer ("full"), so a peer that does not read causes backpressure. A cut link stalls one direction.
 * When a process dies, its peer gets a reset. If the machine vanished, the peer notices nothing until the machine is
 * back.
 *
 * Bytes are copied only when the kernel accepts them, so a writer that modifies its buffer too early sends corrupt
 * data.
 */
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { bytesOf, copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { type AcceptedTransport, type ByteSink, type Transport } from "#core/ports/network.ts"
import { type Place, type Process } from "../engine/process.ts"
import { type Links } from "./links.ts"

/** The most bytes that can be in flight or unread in one direction. */
const WINDOW_BYTES = 256 * 1024
const BYTES_PER_MS = 100_000

export interface Unsent {
  readonly chunks: ReadonlyArray<Uint8Array>
  readonly bytes: number
  readonly taken: () => void
  readonly release: () => void
}

type Arrival = Buffer | "end" | "reset"

interface OnWire {
  readonly atMs: number
  readonly arrival: Arrival
}

export interface EndOptions {
  readonly process: Process
  readonly links: Links
  /** Whether the machine with this name is up, regardless of which process runs on it. */
  readonly isMachineUp: (place: Place) => boolean
  readonly peerName: string
}

export class ConnectionEnd implements Transport, AcceptedTransport {
  readonly peer: string
  readonly process: Process
  /** The other end. */
  other: ConnectionEnd | undefined
  /** `vanished` means that the machine has disappeared without notifying the peer. */
  state: "open" | "closed" | "vanished" = "open"
  readonly #links: Links
  readonly #isMachineUp: (place: Place) => boolean
  #onData: ((chunk: Buffer) => void) | undefined
  #sink: ByteSink | undefined
  readonly #onClose: Array<() => void> = []
  readonly #onDrain: Array<() => void> = []
  // The state of the receiving side.
  #arrived: Array<Buffer | "end"> = []
  #isPaused = false
  #isReading = false
  // The state of the sending side.
  #unsent: Array<Unsent> = []
  #unsentBytes = 0
  #underWayBytes = 0
  #wasFull = false
  #wire: Array<OnWire> = []
  #isWireBusy = false
  #lastArrivalMs = 0

  constructor(options: EndOptions) {
    this.peer = options.peerName
    this.process = options.process
    this.#links = options.links
    this.#isMachineUp = options.isMachineUp
  }

  // --- Calls from the process ---

  onData(listener: (chunk: Buffer) => void): void {
    this.#onData = listener
    this.#readSoon()
  }

  readInto(sink: ByteSink): void {
    this.#sink = sink
    this.#readSoon()
  }

  onClose(listener: () => void): void {
    this.#onClose.push(listener)
  }

  onDrain(listener: () => void): void {
    this.#onDrain.push(listener)
  }

  write(chunks: ReadonlyArray<Uint8Array>, taken: () => void): "more" | "full" {
    const { world } = this.process
    if (this.state !== "open" || chunks.length === 0) {
      world.task(this.process, taken)
      return "more"
    }
    const bytes = bytesOf(chunks)
    this.#unsent.push({ chunks, bytes, taken, release: bufferPool.hold(chunks) })
    this.#unsentBytes += bytes
    this.#send()
    if (this.#unsent.length === 0) return "more"
    this.#wasFull = true
    return "full"
  }

  unsentBytes(): number {
    return this.#unsentBytes
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#readSoon()
  }

  /** Closes the connection after the bytes in flight. Bytes that the kernel has not accepted are lost. */
  destroy(): void {
    if (this.state !== "open") return
    this.#close()
    this.#put("end")
  }

  // --- Calls from the simulation ---

  /** Breaks the connection at both ends at once. */
  reset(): void {
    this.#put("reset")
    this.#close()
  }

  /** Handles the death of the process. With `reset`, the kernel notifies the peer. With `vanish`, nothing does. */
  die(manner: "reset" | "vanish"): void {
    if (this.state !== "open") return
    this.state = manner === "vanish" ? "vanished" : "closed"
    this.#forget()
    if (manner === "reset") this.#put("reset")
    else this.#wire = []
  }

  #close(): void {
    if (this.state !== "open") return
    this.state = "closed"
    const { world } = this.process
    for (const { taken } of this.#unsent) world.task(this.process, taken)
    this.#forget()
    for (const listener of this.#onClose.splice(0)) world.task(this.process, listener)
  }

  #forget(): void {
    for (const { release } of this.#unsent.splice(0)) release()
    this.#unsentBytes = 0
    this.#arrived = []
  }

  // --- Sending ---

  #send(): void {
    const { world } = this.process
    while (this.#unsent.length > 0 && this.#underWayBytes < WINDOW_BYTES) {
      const { chunks, bytes, taken, release } = this.#unsent.shift()!
      this.#unsentBytes -= bytes
      this.#underWayBytes += bytes
      this.#put(copyChunks(chunks, (length) => Buffer.allocUnsafe(length)))
      release()
      world.task(this.process, taken)
    }
    if (this.#unsent.length > 0 || !this.#wasFull) return
    this.#wasFull = false
    for (const listener of this.#onDrain) world.task(this.process, () => this.state === "open" && listener())
  }

  #put(arrival: Arrival): void {
    const other = this.other
    if (other === undefined) return
    const { world } = this.process
    if (typeof arrival !== "string") this.#links.onTransfer?.(this.process, other.process, arrival)
    const bytes = typeof arrival === "string" ? 0 : arrival.length
    const atMs = world.nowMs + this.#links.oneWayMs(this.process, other.process) + bytes / BYTES_PER_MS
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, atMs)
    this.#wire.push({ atMs: this.#lastArrivalMs, arrival })
    this.#deliverNext()
  }

  #deliverNext(): void {
    const other = this.other
    const next = this.#wire[0]
    if (other === undefined || this.#isWireBusy || next === undefined) return
    this.#isWireBusy = true
    this.process.world.at(next.atMs, undefined, () =>
      this.#links.arrive(this.process, other.process, () => {
        this.#isWireBusy = false
        const arrived = this.#wire.shift()
        if (arrived !== undefined) other.#receive(arrived.arrival)
        this.#deliverNext()
      })
    )
  }

  // --- Receiving ---

  #receive(arrival: Arrival): void {
    if (this.state === "vanished") {
      // If the machine is back, its new process does not know this connection.
      if (this.#isMachineUp(this.process)) this.#refuse()
      return
    }
    if (this.state === "closed") {
      if (typeof arrival !== "string") this.#refuse()
      return
    }
    if (arrival === "reset") {
      this.#arrived = []
      this.#close()
      return
    }
    this.#arrived.push(arrival)
    this.#readSoon()
  }

  /** Responds with a reset to data that arrives after the connection has closed. */
  #refuse(): void {
    const other = this.other
    if (other === undefined || other.state !== "open") return
    this.#links.send(this.process, other.process, () => other.#receive("reset"))
  }

  #readSoon(): void {
    if (this.#isReading || this.#arrived.length === 0 || this.#isPaused) return
    if (this.#onData === undefined && this.#sink === undefined) return
    this.#isReading = true
    this.process.world.task(this.process, () => this.#read())
  }

  /** Reads one chunk per task, so that other tasks can pause or close the connection between chunks. */
  #read(): void {
    this.#isReading = false
    if (this.state !== "open" || this.#isPaused) return
    const arrived = this.#arrived.shift()
    if (arrived === undefined) return
    if (arrived === "end") return this.#close()
    const { other } = this
    if (this.#sink !== undefined) this.#readIntoSink(this.#sink, arrived)
    else this.#onData?.(arrived)
    if (other !== undefined) {
      other.#underWayBytes -= arrived.length
      if (other.state === "open") other.#send()
    }
    this.#readSoon()
  }

  #readIntoSink(sink: ByteSink, chunk: Buffer): void {
    for (let at = 0; at < chunk.length && this.state === "open";) {
      const target = sink.nextBuffer()
      const bytes = copyInto(target, 0, chunk.subarray(at, at + target.length))
      at += bytes
      sink.received(bytes)
    }
  }
}
