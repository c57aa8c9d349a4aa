/** An OAuth issuer on loopback. It serves its public keys, and grants a token for one fixed user to any client. */
import { once } from "node:events"
import { createServer } from "node:http"
import { type AddressInfo } from "node:net"
import { type Credentials } from "../../compat/security/credentials.ts"

export interface TokenIssuer {
  readonly jwksUrl: string
  readonly tokenUrl: string
  /** An endpoint whose tokens have a different audience. */
  readonly foreignTokenUrl: string
  readonly stop: () => Promise<void>
}

export async function startTokenIssuer(credentials: Credentials, user: string): Promise<TokenIssuer> {
  const server = createServer(({ url }, response) => {
    const token = credentials.token(user, url === "/foreign-token" ? { aud: "other" } : {})
    response.writeHead(200, { "content-type": "application/json", connection: "close" })
    response.end(url === "/jwks" ? credentials.jwks : JSON.stringify({ access_token: token, token_type: "Bearer" }))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    jwksUrl: `${base}/jwks`,
    tokenUrl: `${base}/token`,
    foreignTokenUrl: `${base}/foreign-token`,
    stop: () => server[Symbol.asyncDispose]()
  }
}
