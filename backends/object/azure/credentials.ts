/**
 * Selects the credentials for an Azure storage account [pure]: a connection string, an account key, a SAS token, or the
 * agent's identity.
 *
 * Credentials in the topology override those in the environment. No message contains a secret. A variable whose name
 * ends with an account name applies only to that account, because the buckets of a quorum are often in different
 * accounts. The variables are tried in this order:
 *
 *     AZURE_STORAGE_KEY_<ACCOUNT>, AZURE_STORAGE_SAS_TOKEN_<ACCOUNT>, AZURE_STORAGE_CONNECTION_STRING_<ACCOUNT>
 *     AZURE_STORAGE_CONNECTION_STRING
 *     AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN
 *
 * If none of these variables is set, the agent's Microsoft Entra identity is used (token.ts):
 *
 *     AZURE_FEDERATED_TOKEN_FILE, AZURE_TENANT_ID, AZURE_CLIENT_ID    workload identity, as Kubernetes sets it up
 *     AZURE_CLIENT_SECRET, AZURE_TENANT_ID, AZURE_CLIENT_ID           a service principal
 *     otherwise                                                       the managed identity of the app or machine
 *
 * The identity's tokens are sent only over TLS or to the local machine. Emulators do not support identities, so the
 * agent does not use the machine's managed identity with an emulator. Anonymous access is refused, because it does not
 * allow writes.
 */
import { isAzureEmulator } from "#core/ports/cloud-endpoints.ts"
import { type AzureLocation } from "#core/ports/store-location.ts"
import { type StoreAccess } from "#backends/object/store-access.ts"
import { type OrProblem } from "#core/model/problem.ts"

export type AzureEnvironment = Readonly<Record<string, string | undefined>>

interface Login {
  readonly authorityHost: string
  readonly tenant: string
  readonly clientId: string
}

export type AzureIdentity =
  | (Login & { readonly kind: "workload"; readonly file: string })
  | (Login & { readonly kind: "principal"; readonly secret: string })
  /** A managed identity. @azure/identity finds its endpoint in the environment of the process. */
  | { readonly kind: "service" | "machine"; readonly clientId: string | undefined }

type AzureCredential =
  | { readonly kind: "key"; readonly key: string }
  /** The token has no leading question mark. */
  | { readonly kind: "sas"; readonly token: string }
  | { readonly kind: "identity"; readonly identity: AzureIdentity }

export interface AzureAccess {
  readonly credential: AzureCredential
  /** The URL of the account's blob service, without a trailing slash. */
  readonly serviceUrl: URL
}

/**
 * Returns the URL and the credential for the location's account, or a message that describes the problem and its fix.
 */
export const azureAccess = (
  location: AzureLocation,
  environment: AzureEnvironment,
  { accountKey, sasToken, connectionString, clientId }: StoreAccess["credentials"] = {}
): OrProblem<AzureAccess> => {
  const { account } = location
  const problem = findLocationProblem(location)
  if (problem !== undefined) return problem
  if (accountKey !== undefined) return accessByKey(location, accountKey.trim(), "credentials.accountKey")
  if (sasToken !== undefined) return accessByToken(location, sasToken.trim(), "credentials.sasToken")
  if (connectionString !== undefined) {
    const access = accessByString(location, connectionString, "credentials.connectionString")
    return access ?? `credentials.connectionString is for a different account than ${account}`
  }
  if (clientId !== undefined) return accessByIdentity(location, { ...environment, AZURE_CLIENT_ID: clientId })
  const own = account.toUpperCase()
  const ownKey = given(environment, `AZURE_STORAGE_KEY_${own}`)
  if (ownKey !== undefined) return accessByKey(location, ownKey, `AZURE_STORAGE_KEY_${own}`)
  const ownToken = given(environment, `AZURE_STORAGE_SAS_TOKEN_${own}`)
  if (ownToken !== undefined) return accessByToken(location, ownToken, `AZURE_STORAGE_SAS_TOKEN_${own}`)
  for (const name of [`AZURE_STORAGE_CONNECTION_STRING_${own}`, "AZURE_STORAGE_CONNECTION_STRING"]) {
    const text = given(environment, name)
    if (text === undefined) continue
    const access = accessByString(location, text, name)
    if (access !== undefined) return access
  }
  const named = given(environment, "AZURE_STORAGE_ACCOUNT") ?? account
  const key = given(environment, "AZURE_STORAGE_KEY")
  if (key !== undefined && named === account) return accessByKey(location, key, "AZURE_STORAGE_KEY")
  const token = given(environment, "AZURE_STORAGE_SAS_TOKEN")
  if (token !== undefined && named === account) return accessByToken(location, token, "AZURE_STORAGE_SAS_TOKEN")
  return accessByIdentity(location, environment)
}

const accessByIdentity = (location: AzureLocation, environment: AzureEnvironment): OrProblem<AzureAccess> => {
  const { account } = location
  const own = account.toUpperCase()
  const identity = azureIdentity(environment)
  if (typeof identity === "string") return identity
  const serviceUrl = serviceUrlOf(location, undefined)
  if (serviceUrl.protocol === "https:" || (identity.kind !== "machine" && isLocal(serviceUrl))) {
    return { credential: { kind: "identity", identity }, serviceUrl }
  }
  return (
    `no credentials for Azure storage account ${account} at ${serviceUrl.origin}: set AZURE_STORAGE_CONNECTION_STRING, ` +
    `AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN (with several accounts AZURE_STORAGE_KEY_${own} or ` +
    `AZURE_STORAGE_SAS_TOKEN_${own}); anonymous access cannot write, and an identity's tokens are sent only over https`
  )
}

/** Returns the identity, or a message that explains what is wrong with the variables and how to fix it. */
export const azureIdentity = (environment: AzureEnvironment): OrProblem<AzureIdentity> => {
  const clientId = given(environment, "AZURE_CLIENT_ID")
  const file = given(environment, "AZURE_FEDERATED_TOKEN_FILE")
  const secret = given(environment, "AZURE_CLIENT_SECRET")
  if (file === undefined && secret === undefined) {
    return { kind: given(environment, "IDENTITY_HEADER") === undefined ? "machine" : "service", clientId }
  }
  const tenant = given(environment, "AZURE_TENANT_ID")
  if (tenant === undefined || clientId === undefined) {
    const name = file === undefined ? "AZURE_CLIENT_SECRET" : "AZURE_FEDERATED_TOKEN_FILE"
    return `${name} is set without ${tenant === undefined ? "AZURE_TENANT_ID" : "AZURE_CLIENT_ID"}: set all three, or none of them`
  }
  const authorityHost = given(environment, "AZURE_AUTHORITY_HOST") ?? "https://login.microsoftonline.com"
  if (URL.parse(authorityHost)?.protocol !== "https:") {
    return "AZURE_AUTHORITY_HOST must be an https URL, because secrets are sent to it"
  }
  const login = { authorityHost, tenant, clientId }
  return file === undefined ? { ...login, kind: "principal", secret: secret! } : { ...login, kind: "workload", file }
}

const given = (environment: AzureEnvironment, name: string): string | undefined =>
  environment[name]?.trim() || undefined

const isLocal = ({ hostname }: URL): boolean => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname)

const findLocationProblem = ({ account, container, endpoint }: AzureLocation): string | undefined => {
  if (!/^[a-z0-9]{3,24}$/.test(account))
    return `"${account}" is not a valid storage account name: use 3 to 24 characters from a-z and 0-9`
  if (!/^(?!.*--)[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/.test(container)) {
    return `"${container}" is not a valid container name: use 3 to 63 characters from a-z, 0-9 and single "-", with a letter or digit at both ends`
  }
  return endpoint === undefined || isServiceUrl(endpoint)
    ? undefined
    : `endpoint "${endpoint.replace(/[?#].*$|\/\/.*@/s, "…")}" must be an http or https URL without a query, for example http://127.0.0.1:10000/${account}`
}

const isServiceUrl = (text: string): boolean => {
  const url = URL.parse(text)
  return (url?.protocol === "http:" || url?.protocol === "https:") && url.search === "" && url.username === ""
}

const accessByKey = (location: AzureLocation, key: string, name: string, serviceUrl?: string): OrProblem<AzureAccess> =>
  /^[A-Za-z0-9+/]{40,}={0,2}$/.test(key)
    ? { credential: { kind: "key", key }, serviceUrl: serviceUrlOf(location, serviceUrl) }
    : `${name} is not a valid account key: copy the whole key, including the trailing =`

const accessByToken = (location: AzureLocation, text: string, name: string, url?: string): OrProblem<AzureAccess> => {
  const token = text.replace(/^\?/, "")
  const parameters = new URLSearchParams(token)
  // The permissions are either in the token (sp) or in a stored access policy (si).
  return parameters.has("sig") && (parameters.has("sp") || parameters.has("si"))
    ? { credential: { kind: "sas", token }, serviceUrl: serviceUrlOf(location, url) }
    : `${name} is not a valid SAS token: it must have sig=… and sp=… or si=…`
}

/** Returns undefined if the connection string belongs to another account. */
const accessByString = (location: AzureLocation, text: string, name: string): OrProblem<AzureAccess | undefined> => {
  const fields = new Map<string, string>()
  for (const field of text.split(";")) {
    const at = field.indexOf("=")
    if (at > 0) fields.set(field.slice(0, at).trim().toLowerCase(), field.slice(at + 1).trim())
  }
  const account = fields.get("accountname")
  if (account !== undefined && account !== location.account) return undefined
  const written = fields.get("blobendpoint")
  if (written !== undefined && !isServiceUrl(written)) return `${name} has a BlobEndpoint that is not a valid URL`
  const scheme = fields.get("defaultendpointsprotocol") ?? "https"
  const suffix = fields.get("endpointsuffix")
  const serviceUrl = written ?? (suffix === undefined ? undefined : `${scheme}://${location.account}.blob.${suffix}`)
  const key = fields.get("accountkey")
  if (key !== undefined) return accessByKey(location, key, name, serviceUrl)
  const token = fields.get("sharedaccesssignature")
  if (token !== undefined) return accessByToken(location, token, name, serviceUrl)
  return `${name} has neither AccountKey nor SharedAccessSignature: copy the whole connection string`
}

/** The endpoint in the topology overrides the one in a connection string. */
const serviceUrlOf = ({ account, endpoint }: AzureLocation, written: string | undefined): URL => {
  const url = new URL(endpoint ?? written ?? `https://${account}.blob.core.windows.net`)
  const isNamed = url.hostname.startsWith(`${account}.`)
  if (url.pathname === "/" && !isNamed && isAzureEmulator(url)) url.pathname = `/${account}`
  url.pathname = url.pathname.replace(/\/+$/, "")
  return url
}
