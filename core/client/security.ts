/**
 * How a client authenticates itself and verifies the broker: Kafka's `security.protocol`, TLS and SASL settings.
 *
 * Only this object holds secrets. They must not appear in errors, logs or names.
 */
import { type TlsSettings } from "#core/ports/connector.ts"
import { type AwsKeys, type BearerToken, type LoginSource } from "#core/ports/login-source.ts"
import { hasTls, type SecurityProtocol } from "#core/model/security-protocol.ts"

export interface ClientSecurity {
  readonly protocol: SecurityProtocol
  /** Used by SSL and SASL_SSL. By default the client trusts the system's CA certificates. */
  readonly tls?: TlsSettings
  /** Used by SASL_PLAINTEXT and SASL_SSL. */
  readonly sasl?: SaslLogin
}

export interface ScramLogin {
  readonly mechanism: "SCRAM-SHA-256" | "SCRAM-SHA-512"
  readonly username: string
  readonly password: string
}

export type SaslLogin =
  | { readonly mechanism: "PLAIN"; readonly username: string; readonly password: string }
  | ScramLogin
  | {
      readonly mechanism: "OAUTHBEARER"
      readonly token: LoginSource<BearerToken>
    }
  | {
      readonly mechanism: "AWS_MSK_IAM"
      /** The default is the region in the broker's host name. */
      readonly region?: string
      readonly keys: LoginSource<AwsKeys>
    }

export const usesTls = ({ protocol }: ClientSecurity): boolean => hasTls(protocol)
