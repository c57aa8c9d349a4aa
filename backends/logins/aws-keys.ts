/**
 * Returns AWS credentials from the SDK's default provider chain or from a profile, optionally after assuming a role.
 */
import { fromIni, fromNodeProviderChain } from "@aws-sdk/credential-providers"
import { Effect } from "effect"
import { type AwsKeys } from "#core/ports/login-source.ts"
import { type AwsCredentialSource, withCredentialsTimeout, assumeRole } from "#backends/object/s3/credentials.ts"
import { LoginSourceFailed } from "./login-source-failed.ts"

export const awsKeys = (
  options: { readonly profile?: string; readonly role?: string; readonly externalId?: string } = {}
): Effect.Effect<AwsKeys, LoginSourceFailed> => {
  const source = withCredentialsTimeout(() => makeSource(options))
  return Effect.tryPromise({
    try: async () => {
      const { accessKeyId, secretAccessKey, sessionToken } = await source()
      return { accessKeyId, secretAccessKey, sessionToken }
    },
    catch: (cause) => new LoginSourceFailed({ message: `no AWS credentials were found: ${(cause as Error).name}` })
  })
}

const makeSource = ({ profile, role, externalId }: Parameters<typeof awsKeys>[0] & object): AwsCredentialSource => {
  const own = profile === undefined ? fromNodeProviderChain() : fromIni({ profile })
  return role === undefined ? own : assumeRole(role, externalId, own)
}
