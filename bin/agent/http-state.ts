/**
 * The state that the HTTP port reports while the agent starts, runs, or restarts with a changed topology. The port
 * stays open during a restart, so that a probe does not mistake a working process for a dead one.
 */
import { type RequestListener } from "node:http"
import { Effect } from "effect"
import { type TlsIdentity } from "#core/ports/network.ts"
import { type ReadStatus } from "./http-server.ts"

const STARTING = "the agent is starting"

/** The callbacks of `HttpOptions` that change with the agent's phase. */
interface Phase {
  readonly notReady: () => ReadonlyArray<string>
  readonly degraded: () => ReadonlyArray<string>
  readonly status: ReadStatus
}

const NO_AGENT: Phase = { notReady: () => [STARTING], degraded: () => [], status: () => Effect.undefined }

export class HttpState {
  #phase = NO_AGENT
  #serveMetrics: RequestListener = (_request, response) => void response.writeHead(503).end()
  #isRestarting = false
  #hasStarted = false
  /**
   * Returns the tokens that the HTTP port accepts (see `HttpOptions`). During a restart, the old tokens apply until the
   * agent has read the new ones.
   */
  tokens: () => ReadonlyArray<string> | undefined = () => undefined
  /** Returns the certificate of the HTTP port. During a restart, the old one applies until the agent has read the new one. */
  identity: (() => TlsIdentity) | undefined
  /** See `HttpOptions`. */
  needsTls = false
  /** The host names under which the HTTP port responds without a token (see `HttpOptions`). */
  hostNames: ReadonlyArray<string> | undefined
  /** The `formDigest` of the topology with which the agent last started. */
  topology: string | undefined

  readonly notReady = (): ReadonlyArray<string> => {
    const [first, ...others] = this.reasons()
    if (first === undefined) return []
    return [this.#isRestarting ? `the topology file has changed: ${first}` : first, ...others]
  }

  /** The reasons of `notReady`, without the prefix that explains a restart. */
  readonly reasons = (): ReadonlyArray<string> => this.#phase.notReady()

  readonly hasStarted = (): boolean => this.#hasStarted
  readonly degraded = (): ReadonlyArray<string> => this.#phase.degraded()
  readonly status: ReadStatus = (topic) => this.#phase.status(topic)
  readonly serveMetrics: RequestListener = (request, response) => this.#serveMetrics(request, response)

  /** Resets the state when the agent starts or restarts. */
  begin(serveMetrics: RequestListener): void {
    this.#serveMetrics = serveMetrics
    // Drop all references to the previous agent, so that its memory can be reclaimed.
    this.#phase = NO_AGENT
  }

  starting(detail?: () => string | undefined): void {
    this.waiting(STARTING, detail)
  }

  /** Reports that the agent cannot serve clients for this reason. `detail` may add what it does meanwhile. */
  waiting(reason: string, detail?: () => string | undefined): void {
    this.#phase = { ...this.#phase, notReady: () => [reason, detail?.()].filter((text) => text !== undefined) }
  }

  running(phase: Phase): void {
    this.#phase = phase
  }

  /**
   * Marks the start of a restart. Until the agent is ready again, the first reason in `notReady` says that the topology
   * file has changed.
   */
  restarting(): void {
    this.#isRestarting = true
  }

  ready(): void {
    this.#hasStarted = true
    this.#isRestarting = false
  }
}
