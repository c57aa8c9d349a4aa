/**
 * Goal: a certificate that an agent issues is valid for the names that Java clients up to 2.8.0 verify, and no DNS response or failure
 * can make it worse. Method: a fake reverse lookup and the test clock.
 */
import { sign, X509Certificate } from "node:crypto"
import { afterEach, assert, it, vi } from "@effect/vitest"
import { AsnConvert, OctetString } from "@peculiar/asn1-schema"
import * as x509 from "@peculiar/asn1-x509"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { type AgentPlan } from "../../../../bin/agent/agent-plan.ts"
import { type CertificateWatch, watchListenerCertificate } from "../../../../bin/security/certificate-watch.ts"
import { pointerNameOf, type ReverseLookup } from "../../../../bin/security/reverse-names.ts"
import { programLimits } from "../../../../bin/limits.ts"
import { type Certificate, issueCertificate } from "../../../../bin/security/certificate-authority.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { topologyOf, withChange } from "../../regions/topology-document.ts"

afterEach(() => void vi.unstubAllEnvs())

const ADDRESS = "10.202.16.7"
const FAILED = "certificate.reverse_lookup_failed"
const CA = issueCertificate({ subject: "CA", isAuthority: true, validFromMs: 0, validToMs: 365 * 86_400_000 })

const watch = (
  lookup: ReverseLookup,
  hosts: ReadonlyArray<string> = [ADDRESS],
  { cert, key }: Certificate = CA,
  httpHost?: string
) => {
  vi.stubEnv("ISSUER_CERT", cert)
  vi.stubEnv("ISSUER_KEY", key)
  const tls = { issuer: { certificate: "${env:ISSUER_CERT}", key: "${env:ISSUER_KEY}" } }
  const topology = topologyOf(withChange((document) => Object.assign(document, { security: { tls } })))
  const listeners = hosts.map((host) => ({ protocol: "SASL_SSL", advertised: { host } }))
  const plan = { topology, listeners: listeners as unknown as AgentPlan["listeners"] }
  return Effect.map(watchListenerCertificate(plan, lookup, httpHost), (certificate) => certificate!)
}

const namesOf = (certificate: CertificateWatch): ReadonlyArray<string> =>
  new X509Certificate(certificate.identity().cert).subjectAltName!.split(", ").map((name) => name.split(":")[1]!)

/** Returns the same CA with a name constraint that permits only example.com. */
const withNameConstraints = ({ cert, key }: Certificate): Certificate => {
  const signed = AsnConvert.parse(new X509Certificate(cert).raw, x509.Certificate)
  const permitted = new x509.GeneralSubtree({ base: new x509.GeneralName({ dNSName: "example.com" }) })
  const constraints = new x509.NameConstraints({ permittedSubtrees: new x509.GeneralSubtrees([permitted]) })
  const extnValue = new OctetString(AsnConvert.serialize(constraints))
  signed.tbsCertificate.extensions!.push(new x509.Extension({ extnID: x509.id_ce_nameConstraints, extnValue }))
  const signature = sign("sha256", Buffer.from(AsnConvert.serialize(signed.tbsCertificate)), key)
  signed.signatureValue = new Uint8Array(signature).buffer
  return { cert: new X509Certificate(Buffer.from(AsnConvert.serialize(signed))).toString(), key }
}

it.effect("the certificate has the address's EC2 name with the suffix of every region", () =>
  Effect.gen(function* () {
    const certificate = yield* watch(() => Effect.succeed(["ip-10-202-16-7.us-west-2.compute.internal"]))
    assert.sameMembers(
      [...namesOf(certificate)],
      [
        ADDRESS,
        "ip-10-202-16-7.us-west-2.compute.internal",
        "ip-10-202-16-7.ec2.internal",
        "ip-10-202-16-7.eu-west-1.compute.internal"
      ]
    )
  })
)

it.effect("wildcards, addresses, invalid names and surplus names in a DNS response are ignored", () =>
  Effect.gen(function* () {
    const many = Array.from({ length: 100 }, (_, index) => `pod-${index + 100}.example`)
    const certificate = yield* watch(() => Effect.succeed(["*.example", "10.0.0.1", "a b.example", ...many]))
    assert.deepStrictEqual(namesOf(certificate), [ADDRESS, ...many.slice(0, programLimits.reverseNamesMax)])
  })
)

it.effect("names and loopback addresses are not looked up", () =>
  Effect.gen(function* () {
    const lookup = vi.fn<ReverseLookup>(() => Effect.succeed([]))
    yield* watch(lookup, ["kafka.example", "127.0.0.2", "::1", ADDRESS])
    assert.deepStrictEqual(lookup.mock.calls, [[ADDRESS]])
  })
)

it.effect("a CA with name constraints adds no reverse name", () =>
  Effect.gen(function* () {
    const certificate = yield* watch(() => Effect.succeed(["pod.cluster.local"]), [ADDRESS], withNameConstraints(CA))
    assert.deepStrictEqual(namesOf(certificate), [ADDRESS])
  })
)

it.effect("an agent starts while DNS fails, adds the name later, and keeps it when DNS hangs", () => {
  const logs = new LogCollector()
  return Effect.gen(function* () {
    let response: ReturnType<ReverseLookup> = Effect.fail("ESERVFAIL")
    const certificate = yield* watch(() => response)
    const nextLookup = TestClock.adjust(programLimits.reverseLookupIntervalMs + 3 * programLimits.reverseLookupMs)
    yield* nextLookup
    assert.deepStrictEqual(namesOf(certificate), [ADDRESS])

    response = Effect.succeed(["pod.example"])
    yield* nextLookup
    assert.deepStrictEqual(namesOf(certificate), [ADDRESS, "pod.example"])

    response = Effect.never
    yield* nextLookup
    assert.deepStrictEqual(namesOf(certificate), [ADDRESS, "pod.example"])
    assert.deepStrictEqual(
      logs.fieldsOf(FAILED).map(({ cause }) => cause),
      ["ESERVFAIL", "timeout"]
    )
  }).pipe(Effect.provide(logs.layer))
})

it("the PTR record of an address has its bytes or digits in reverse order", () => {
  assert.strictEqual(pointerNameOf(ADDRESS), "7.16.202.10.in-addr.arpa")
  assert.strictEqual(pointerNameOf("fd00::1a"), `a.1.${"0.".repeat(28)}d.f.ip6.arpa`)
})

it.effect("the certificate covers the host of the HTTP port, unless a name constraint might forbid it", () =>
  Effect.gen(function* () {
    const namesWith = (authority: Certificate) =>
      Effect.map(
        watch(() => Effect.succeed([]), ["kafka.example.com"], authority, ADDRESS),
        namesOf
      )
    assert.deepStrictEqual(yield* namesWith(CA), ["kafka.example.com", ADDRESS])
    assert.deepStrictEqual(yield* namesWith(withNameConstraints(CA)), ["kafka.example.com"])
  })
)
