/**
 * The reverse DNS names of an agent's advertised addresses, for the certificate that it issues to itself.
 *
 * Over SASL_SSL, Java clients up to 2.8.0 verify the certificate against the reverse name of the address that they
 * connect to (KAFKA-8562). In an AWS VPC, 10.0.1.2 has the name ip-10-0-1-2.ec2.internal, so those clients reject a
 * certificate that lists only the address.
 *
 * The agent repeats the lookup periodically, because DNS can be down when the agent starts, and Kubernetes publishes a
 * pod's names only later. After a failed lookup, the agent keeps the names from the last successful one.
 */
import { NODATA, NOTFOUND, Resolver } from "node:dns/promises"
import { isIP } from "node:net"
import { Effect, type Scope } from "effect"
import { canonicalIpv6 } from "#core/model/host.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { hostNameProblem } from "#regions/topology/security.ts"
import { programLimits } from "../limits.ts"

/**
 * Returns the names of an address, or an empty list if it has none. If the lookup fails, the error is the resolver's
 * error code.
 */
export type ReverseLookup = (address: string) => Effect.Effect<ReadonlyArray<string>, string>

export const dnsReverseLookup: ReverseLookup = (address) =>
  Effect.callback((resume) => {
    const resolver = new Resolver()
    // `resolver.reverse` is not used. It would also read /etc/hosts, which clients do not see, and it reports every
    // failure as `ENOTFOUND`.
    resolver.resolvePtr(pointerNameOf(address)).then(
      (names) => resume(Effect.succeed(names)),
      ({ code = "unknown" }: NodeJS.ErrnoException) =>
        resume(code === NOTFOUND || code === NODATA ? Effect.succeed([]) : Effect.fail(code))
    )
    return Effect.sync(() => resolver.cancel())
  })

/** Completes after the first lookup. The returned function gives the current names of the addresses among `hosts`. */
export const watchReverseNames = Effect.fnUntraced(function* (
  hosts: ReadonlyArray<string>,
  regions: ReadonlyArray<string>,
  lookup: ReverseLookup
): Effect.fn.Return<() => ReadonlyArray<string>, never, Scope.Scope> {
  const addresses = hosts.filter((host) => isIP(host) !== 0 && !LOCAL_ADDRESS.test(host))
  const known = new Map<string, ReadonlyArray<string>>()
  const failing = new Set<string>()
  const refresh = (address: string): Effect.Effect<void> =>
    lookup(address).pipe(
      Effect.timeoutOrElse({ duration: programLimits.reverseLookupMs, orElse: () => Effect.fail("timeout") }),
      Effect.map((names) => {
        const accepted = names.filter(isPlainName).toSorted().slice(0, programLimits.reverseNamesMax)
        const withOthers = accepted.flatMap((name) => [name, ...namesInOtherRegions(name, regions)])
        known.set(address, withOthers)
        failing.delete(address)
      }),
      Effect.catch((cause) => {
        if (failing.has(address)) return Effect.void
        failing.add(address)
        return logEvent("certificate.reverse_lookup_failed", { address, cause })
      })
    )
  const refreshAll = Effect.forEach(addresses, refresh, { concurrency: "unbounded", discard: true })
  yield* refreshAll
  if (addresses.length > 0) {
    yield* startBackgroundTask({ work: refreshAll, pauseMs: programLimits.reverseLookupIntervalMs, pausesFirst: true })
  }
  return () => [...new Set(addresses.flatMap((address) => known.get(address) ?? []))]
})

/** Loopback addresses and IPv6 addresses with a zone (`%eth0`) have no records in DNS. */
const LOCAL_ADDRESS = /^127\.|^::1$|%/
const EC2_NAME = /^(ip(?:-\d+){4})\.(?:ec2|[a-z0-9-]+\.compute)\.internal$/
const AWS_REGION = /^[a-z]{2}(?:-[a-z]+)+-\d$/

/** A DNS response must not put a wildcard or another address into the certificate. */
const isPlainName = (name: string): boolean =>
  hostNameProblem(name) === undefined && isIP(name) === 0 && !name.includes("*")

/** A client in another AWS region can get the same name with that region's suffix. */
const namesInOtherRegions = (name: string, regions: ReadonlyArray<string>): ReadonlyArray<string> => {
  const [, label] = EC2_NAME.exec(name) ?? []
  if (label === undefined) return []
  return regions
    .filter((region) => AWS_REGION.test(region))
    .map((region) => `${label}.${region === "us-east-1" ? "ec2" : `${region}.compute`}.internal`)
}

/** The name of an address's PTR record: 2.1.0.10.in-addr.arpa for 10.0.1.2. */
export const pointerNameOf = (address: string): string => {
  if (isIP(address) === 4) return `${address.split(".").toReversed().join(".")}.in-addr.arpa`
  const [head = "", tail = ""] = canonicalIpv6(address)!
    .split("::")
    .map((groups) => groups.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, "0")))
  return `${(head + tail.padStart(32 - head.length, "0")).split("").toReversed().join(".")}.ip6.arpa`
}
