/**
 * Gets Microsoft Entra access tokens for storage, using the agent's identity (identity.ts).
 *
 * All waiting calls share one token request. A token is renewed in the background once half of its lifetime has passed,
 * so a short outage of the token endpoint does no harm. After a failed request, there is a pause before the next. A
 * token that the store rejects is dropped. Lifetimes are measured from the arrival of the response, so a wrong local
 * clock does not matter.
 *
 * Decision 5 explains why @azure/identity is not used.
 *
 * Sources: learn.microsoft.com/entra/identity/managed-identities-azure-resources/how-to-use-vm-token,
 * …/azure/app-service/overview-managed-identity, …/entra/identity-platform/v2-oauth2-client-creds-grant-flow.
 */
import { readFile } from "node:fs/promises"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { parseJson } from "#core/model/json.ts"
import { type AzureIdentity } from "./identity.ts"
import { classifyAzureTokenError } from "./error.ts"
import {
  type HttpResponse,
  HttpConnections,
  type HttpConnectionsOptions,
  type HttpRequest
} from "#backends/object/http/connections.ts"
import { CloudFault, HttpFault } from "#backends/object/http/fault.ts"

const RESOURCE = "https://storage.azure.com/"
const ASSERTION_TYPE = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"

interface HeldToken {
  readonly text: string
  readonly atMs: number
  readonly lifeMs: number
}

export class AzureToken {
  readonly #identity: AzureIdentity
  readonly #connections: HttpConnections
  #held: HeldToken | undefined
  #pending: Promise<HeldToken> | undefined
  #failure: { readonly fault: unknown; readonly atMs: number } | undefined

  constructor(identity: AzureIdentity, times: Omit<HttpConnectionsOptions, "endpoint"> = {}) {
    this.#identity = identity
    this.#connections = new HttpConnections(
      "authority" in identity
        ? { ...times, endpoint: identity.authority }
        : // This endpoint is local to the machine, so no proxy is used.
          { ...times, endpoint: identity.endpoint, proxy: undefined }
    )
  }

  /** Returns a valid token. Rejects with CloudFault. */
  async text(): Promise<string> {
    const nowMs = performance.now()
    const held = this.#held
    const ageMs = held === undefined ? 0 : nowMs - held.atMs
    const isUsable = held !== undefined && ageMs < held.lifeMs - objectStoreLimits.azureTokenSpareMs
    if (isUsable && ageMs < held.lifeMs / 2) return held.text
    const isPaused = this.#failure !== undefined && nowMs - this.#failure.atMs < objectStoreLimits.azureTokenRetryMs
    if (isUsable) {
      // A failed renewal is reported only after the old token has expired.
      if (!isPaused) this.#renew().catch(() => {})
      return held.text
    }
    if (isPaused) throw this.#failure!.fault
    return (await this.#renew()).text
  }

  /**
   * Drops the token after the store has rejected it. A token that was just issued is kept, because a new token would be
   * rejected too.
   */
  drop(): void {
    if (this.#held !== undefined && performance.now() - this.#held.atMs >= objectStoreLimits.azureTokenRetryMs) {
      this.#held = undefined
    }
  }

  close(): void {
    this.#connections.close()
  }

  #renew(): Promise<HeldToken> {
    this.#pending ??= this.#request().finally(() => {
      this.#pending = undefined
    })
    return this.#pending
  }

  async #request(): Promise<HeldToken> {
    try {
      const response = await this.#connections.send(await buildRequest(this.#identity), {
        signal: new AbortController().signal
      })
      const atMs = performance.now()
      const { text, lifeMs } = parseToken(response, this.#identity)
      this.#held = { text, lifeMs, atMs }
      this.#failure = undefined
      return this.#held
    } catch (error) {
      const { kind } = this.#identity
      const fault =
        error instanceof HttpFault
          ? new CloudFault(classifyAzureTokenError({ kind, status: 0, code: error.code, message: error.message }))
          : error
      this.#failure = { fault, atMs: performance.now() }
      throw fault
    }
  }
}

const buildRequest = async (identity: AzureIdentity): Promise<HttpRequest> => {
  const responseBytesMax = objectStoreLimits.azureTokenResponseBytesMax
  if ("authority" in identity) {
    const { authority, tenant, client, proof } = identity
    const form = new URLSearchParams({
      grant_type: "client_credentials",
      client_id: client,
      scope: `${RESOURCE}.default`,
      ...("secret" in proof
        ? { client_secret: proof.secret }
        : { client_assertion_type: ASSERTION_TYPE, client_assertion: await readAssertion(proof.file) })
    })
    return {
      responseBytesMax,
      method: "POST",
      path: `${authority.pathname.replace(/\/+$/, "")}/${encodeURIComponent(tenant)}/oauth2/v2.0/token`,
      headers: { "content-type": "application/x-www-form-urlencoded" },
      body: [Buffer.from(form.toString())]
    }
  }
  const { endpoint, client } = identity
  const isService = identity.kind === "service"
  const query = new URLSearchParams({
    "api-version": isService ? "2019-08-01" : "2018-02-01",
    resource: RESOURCE,
    ...(client === undefined ? {} : { client_id: client })
  })
  return {
    responseBytesMax,
    method: "GET",
    path: `${isService ? endpoint.pathname : "/metadata/identity/oauth2/token"}?${query.toString()}`,
    headers: isService ? { "x-identity-header": identity.header } : { metadata: "true" }
  }
}

/** The file is read again each time, because Kubernetes replaces it every hour. */
const readAssertion = async (file: string): Promise<string> => {
  try {
    return (await readFile(file, "utf8")).trim()
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? ""
    const message = `cannot read AZURE_FEDERATED_TOKEN_FILE ${file}`
    throw new CloudFault(classifyAzureTokenError({ kind: "workload", status: 0, code, message }))
  }
}

const parseToken = ({ status, headers, body }: HttpResponse, { kind }: AzureIdentity): Omit<HeldToken, "atMs"> => {
  const fields = Object(parseJson(body.toString("utf8"))) as Readonly<Record<string, unknown>>
  const text = fields["access_token"]
  if (status === 200 && typeof text === "string" && text !== "") return { text, lifeMs: lifeMsOf(fields, headers.date) }
  const { error, error_description: description } = fields
  const message = typeof description === "string" ? description : status === 200 ? "the response contains no token" : ""
  throw new CloudFault(classifyAzureTokenError({ kind, status, code: typeof error === "string" ? error : "", message }))
}

/**
 * Returns the token's lifetime. `expires_in` is in seconds, as a number or a string. App Service returns only
 * `expires_on`, in seconds since 1970.
 */
const lifeMsOf = (fields: Readonly<Record<string, unknown>>, date: string | undefined): number => {
  const seconds = Number(fields["expires_in"] ?? Number.NaN)
  if (seconds > 0) return seconds * 1_000
  const dateMs = Date.parse(date ?? "")
  const lifeMs = Number(fields["expires_on"] ?? Number.NaN) * 1_000 - (Number.isNaN(dateMs) ? Date.now() : dateMs)
  return lifeMs > 0 ? lifeMs : objectStoreLimits.azureTokenSpareMs
}
