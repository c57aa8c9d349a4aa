/**
 * Adds a timeout to a source of AWS credentials. After a timeout, the next call uses a new source.
 *
 * The SDK waits forever for a profile's credential command or a container's token endpoint, and all later calls wait
 * for that one request. A request that hangs would make the bucket unusable until the agent restarts. These requests
 * cannot be cancelled, so `objectStoreLimits.awsCredentialsHungMax` limits how many of them may hang at once.
 */
import { type fromNodeProviderChain, fromTemporaryCredentials } from "@aws-sdk/credential-providers"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { definedFields } from "#core/model/json.ts"

/** The SDK's type for all credential providers. */
export type AwsCredentialSource = ReturnType<typeof fromNodeProviderChain>
export type AwsKeys = Awaited<ReturnType<AwsCredentialSource>>

/** Without `own`, the role is assumed with the credentials from the SDK's default chain. */
export const assumeRole = (
  role: string,
  externalId?: string,
  own?: AwsKeys | AwsCredentialSource
): AwsCredentialSource =>
  fromTemporaryCredentials({
    ...definedFields({ masterCredentials: own }),
    params: { RoleArn: role, RoleSessionName: "meridian", ...definedFields({ ExternalId: externalId }) }
  })

/** `make` must create a source that shares no state with earlier ones. */
export const withCredentialsTimeout = (make: () => AwsCredentialSource): AwsCredentialSource => {
  let source = make()
  let hung = 0
  /** The pending request, which all calls that need credentials share. */
  let pending: Promise<AwsKeys> | undefined
  const request = (options: Parameters<AwsCredentialSource>[0]): Promise<AwsKeys> =>
    new Promise((resolve, reject) => {
      const result = source(options)
      let isGivenUp = false
      const timer = setTimeout(() => {
        isGivenUp = true
        hung++
        source = make()
        reject(timeoutError())
      }, limits.putStuckMs)
      const end = (): void => {
        clearTimeout(timer)
        if (isGivenUp) hung--
      }
      result.then(end, end)
      result.then(resolve, reject)
    })
  return (options) => {
    if (pending !== undefined) return pending
    if (hung >= objectStoreLimits.awsCredentialsHungMax) return Promise.reject(timeoutError())
    pending = request(options).finally(() => (pending = undefined))
    return pending
  }
}

/** Creates an error that looks like the SDK's own timeouts. */
const timeoutError = (): Error =>
  Object.assign(new Error(`no credentials were received within ${limits.putStuckMs} ms`), {
    name: "TimeoutError",
    code: "ETIMEDOUT"
  })
