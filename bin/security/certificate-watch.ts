/**
 * Keeps a TLS identity up to date with its files.
 *
 * The files are polled by path, because file events and modification times miss a swapped symbolic link, which is how
 * Kubernetes renews a secret. A change takes effect only when two consecutive reads agree, because the key and the
 * certificate are not written at the same moment. A certificate that clients would reject never replaces the
 * certificate in use.
 *
 * With an issuer, the agent also renews its own certificate. If the files have become invalid, it continues to renew
 * with the last valid issuer.
 */
import { isDeepStrictEqual } from "node:util"
import { Clock, Effect, Result, type Scope } from "effect"
import { type TlsIdentity } from "#core/ports/network.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { hasTls } from "#core/model/security-protocol.ts"
import { type EventName, logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { observeAll } from "#core/telemetry/metrics.ts"
import { hostNameProblem, type TlsFiles } from "#regions/topology/security.ts"
import { type AgentPlan } from "../agent/agent-plan.ts"
import { programLimits } from "../limits.ts"
import { type CommandFailed, invalid } from "../process/command-failed.ts"
import {
  checkCertificate,
  type CheckedCertificate,
  expiryWarnings,
  hostProblem,
  nameOf,
  type PemFiles,
  validityProblem
} from "./certificate-check.ts"
import { loadCertificate, readPemFiles } from "./certificate-files.ts"
import { isDue } from "./certificate-issuer.ts"
import { type ReverseLookup, watchReverseNames } from "./reverse-names.ts"

/**
 * The last certificate in use for each set of files. It survives a restart within the process, because an agent that
 * reverts to its previous topology must start even if the files have become invalid.
 */
const lastInUse = new WeakMap<TlsFiles, CheckedCertificate>()

/** Fails if the files cannot be used initially. `hosts` lists the hosts that the agent advertises to clients. */
export const watchCertificate = Effect.fnUntraced(function* (
  files: TlsFiles,
  hosts: ReadonlyArray<string> = [],
  { problemOf = () => undefined, optionalNames = () => [] }: Pick<WatchOptions, "problemOf" | "optionalNames"> = {}
): Effect.fn.Return<CertificateWatch, CommandFailed, Scope.Scope> {
  const first = lastInUse.get(files) ?? (yield* loadCertificate(files, hosts, optionalNames()))
  const problem = problemOf(first)
  if (problem !== undefined) return yield* invalid(problem)
  const watch = new CertificateWatch({ files, hosts, problemOf, optionalNames, first, clock: yield* Clock.Clock })
  for (const why of hosts.flatMap((host) => hostProblem(first, host) ?? [])) {
    yield* logEvent("certificate.host_mismatch", { why })
  }
  yield* Effect.addFinalizer(() => Effect.sync(() => lastInUse.set(files, watch.inUse)))
  // There is no timeout, because each further read of a hanging file would block another thread.
  for (const step of first.issuer === undefined ? [watch.check] : [watch.check, watch.renew]) {
    yield* startBackgroundTask({ work: step, pauseMs: programLimits.certificateCheckMs, pausesFirst: true })
  }
  return watch
})

/** Watches the certificate of an agent's TLS listeners and its HTTP port, if the topology has one. */
export const watchListenerCertificate = Effect.fnUntraced(function* (
  { topology, listeners }: Pick<AgentPlan, "topology" | "listeners">,
  lookup: ReverseLookup,
  httpHost?: string
): Effect.fn.Return<CertificateWatch | undefined, CommandFailed, Scope.Scope> {
  const { tls } = topology.security
  if (tls === undefined) return undefined
  const secured = listeners.filter(({ protocol }) => hasTls(protocol))
  const hosts = [...new Set(secured.map(({ advertised }) => advertised.host))]
  const regions = topology.regions.map(({ name }) => name)
  const reverseNames = yield* watchReverseNames(tls.issuesFor === undefined ? [] : hosts, regions, lookup)
  const forHttp = httpHost === undefined || hostNameProblem(httpHost) !== undefined ? [] : [httpHost]
  return yield* watchCertificate(tls, hosts, { optionalNames: () => [...reverseNames(), ...forHttp] })
})

interface WatchOptions {
  readonly files: TlsFiles
  readonly hosts: ReadonlyArray<string>
  /** An additional check that every certificate must pass. */
  readonly problemOf?: (certificate: CheckedCertificate) => string | undefined
  /** The current optional names (see `PemFiles`). When they change, an issuer issues a new certificate. */
  readonly optionalNames?: () => ReadonlyArray<string>
  readonly first: CheckedCertificate
  readonly clock: Clock.Clock
}

export class CertificateWatch {
  readonly #options: WatchOptions
  readonly #limiter = new LogLimiter({
    pauseMs: programLimits.certificateLogMs,
    keysMax: programLimits.certificateWarningsMax
  })
  #inUse: CheckedCertificate
  #lastRead: Result.Result<PemFiles, string>
  /** The result of checking `#lastRead`. */
  #candidate: Result.Result<CheckedCertificate, string>
  #refusedWhy: string | undefined

  constructor(options: WatchOptions) {
    this.#options = options
    this.#inUse = options.first
    this.#lastRead = Result.succeed(options.first.files)
    this.#candidate = Result.succeed(options.first)
  }

  get inUse(): CheckedCertificate {
    return this.#inUse
  }

  readonly identity = (): TlsIdentity => this.#inUse.identity

  /** Returns the problems that need an operator, for `/ready` and the status. */
  warnings(): ReadonlyArray<string> {
    const refusal = this.#refusedWhy === undefined ? [] : [`the earlier certificate stays in use: ${this.#refusedWhy}`]
    return [...refusal, ...expiryWarnings(this.#inUse, this.#nowMs())]
  }

  /** Reports the certificate's metrics until the scope closes. */
  readonly observe = observeAll({
    meridian_certificate_expiry_seconds: () =>
      this.#inUse.expiring.map(({ file, certificate }) => ({
        value: (certificate.validToDate.getTime() - this.#nowMs()) / 1_000,
        attributes: { field: file.field }
      })),
    meridian_certificate_renewal_refused: () => [
      { value: this.#refusedWhy === undefined ? 0 : 1, attributes: { field: this.#options.files.field } }
    ]
  })

  /** Reads the files once. */
  readonly check: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { hosts, optionalNames } = this.#options
    const read = yield* Effect.result(readPemFiles(this.#options.files, hosts, optionalNames?.() ?? []))
    if (isDeepStrictEqual(Result.merge(read), Result.merge(this.#lastRead))) yield* this.#takeCandidate()
    else {
      this.#lastRead = read
      this.#candidate = Result.flatMap(read, (files) => checkCertificate(files, this.#nowMs()))
    }
    for (const why of this.warnings()) {
      if (this.#limiter.admit(why, yield* monotonicMs) === undefined) continue
      yield* logEvent("certificate.problem", { why })
    }
  })

  /** Issues the next certificate if the current one is due for renewal. */
  readonly renew: Effect.Effect<void> = Effect.suspend(() => {
    const nowMs = this.#nowMs()
    const renewed = (old: CheckedCertificate): CheckedCertificate =>
      old.issuer !== undefined && isDue(old.leaf, nowMs) ? Result.getOrThrow(checkCertificate(old.files, nowMs)) : old
    const [before, after] = [this.#inUse, renewed(this.#inUse)]
    this.#inUse = after
    this.#candidate = Result.map(this.#candidate, (candidate) => (candidate === before ? after : renewed(candidate)))
    return after === before ? Effect.void : this.#logInUse("certificate.renewed")
  })

  readonly #nowMs = (): number => this.#options.clock.currentTimeMillisUnsafe()

  #takeCandidate(): Effect.Effect<void> {
    const candidate = Result.merge(this.#candidate)
    if (candidate === this.#inUse) return Effect.void
    this.#refusedWhy = typeof candidate === "string" ? candidate : this.#problemOf(candidate)
    if (typeof candidate === "string" || this.#refusedWhy !== undefined) return Effect.void
    this.#inUse = candidate
    return this.#logInUse("certificate.reloaded")
  }

  #logInUse(event: EventName): Effect.Effect<void> {
    const { leaf } = this.#inUse
    return logEvent(event, {
      field: this.#options.files.field,
      subject: nameOf(leaf),
      serialNumber: leaf.serialNumber,
      validTo: leaf.validToDate.toISOString()
    })
  }

  #problemOf(candidate: CheckedCertificate): string | undefined {
    const nowMs = this.#nowMs()
    const isWorking = validityProblem(this.#inUse, nowMs) === undefined
    const served = this.#options.hosts.filter((host) => isWorking && hostProblem(this.#inUse, host) === undefined)
    return (
      validityProblem(candidate, nowMs) ??
      this.#options.problemOf?.(candidate) ??
      served.flatMap((host) => hostProblem(candidate, host) ?? [])[0]
    )
  }
}
