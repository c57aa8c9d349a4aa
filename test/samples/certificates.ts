/** Generates certificates while a test runs: a certificate authority (CA), and the certificates that it signs. */
import {
  type Certificate,
  type CertificateRequest,
  issueCertificate
} from "../../bin/security/certificate-authority.ts"

export type { Certificate }

export const DAY_MS = 86_400_000

const validity = () => ({ validFromMs: Date.now() - DAY_MS, validToMs: Date.now() + 90 * DAY_MS })

const hostsOf = (names: string): Array<string> =>
  names === "" ? [] : names.split(",").map((name) => name.replace(/^(DNS|IP):/, ""))

/** Returns a server's certificate that no authority has signed. `names` has the same form as in `sign`. */
export const makeSelfSigned = (names: string): Certificate =>
  issueCertificate({ subject: "self-signed", hosts: hostsOf(names), ...validity() })

export class TestAuthority {
  readonly certificate: Certificate

  /** With a `parent`, this is an intermediate CA. */
  constructor(name = "test authority", parent?: TestAuthority) {
    this.certificate = issueCertificate({ subject: name, isAuthority: true, ...validity() }, parent?.certificate)
  }

  /** `names` lists the subject alternative names in OpenSSL's notation: `DNS:localhost,IP:127.0.0.1`. */
  sign(subject: CertificateRequest["subject"], names = "", request: Partial<CertificateRequest> = {}): Certificate {
    return issueCertificate({ subject, hosts: hostsOf(names), ...validity(), ...request }, this.certificate)
  }

  /** Returns the TLS identity of a server on loopback that trusts the client certificates of this CA. */
  identity(subject = "agent", request: Partial<CertificateRequest> = {}): Certificate & { readonly ca: string } {
    return { ...this.sign(subject, "DNS:localhost,IP:127.0.0.1", request), ca: this.certificate.cert }
  }
}

/** The CA of the agents in test/integration/cluster.ts. */
export const TEST_AUTHORITY = new TestAuthority()
