/**
 * Where the adapter for Azure finds credentials and the address of an account, and what it says where it finds none.
 * Method: plain tables of environments. No text may show what a variable holds.
 */
import { assert, describe, it } from "@effect/vitest"
import { azureAccess, type AzureEnvironment } from "#backends/object/azure/credentials.ts"
import { type AzureLocation } from "#core/ports/store-location.ts"

const KEY = Buffer.alloc(64, 5).toString("base64")
const OTHER_KEY = Buffer.alloc(64, 6).toString("base64")
const SAS = "sv=2026-10-06&sp=rcwdl&sig=abc%3D"
const LOCATION: AzureLocation = { kind: "azure", account: "acct", container: "segments", prefix: "" }
const STRING = `DefaultEndpointsProtocol=https;AccountName=acct;AccountKey=${KEY};EndpointSuffix=core.windows.net`

const shown = (environment: AzureEnvironment, location: Partial<AzureLocation> = {}): string => {
  const access = azureAccess({ ...LOCATION, ...location }, environment)
  if (typeof access === "string") return access
  const { credential, serviceUrl } = access
  const at = `${serviceUrl.origin}${serviceUrl.pathname}`
  if (credential.kind !== "identity") return `${credential.kind === "key" ? credential.key : credential.token} ${at}`
  const { identity } = credential
  const login = "tenant" in identity ? ` ${identity.tenant} ${new URL(identity.authorityHost).origin}` : ""
  return `${identity.kind} ${identity.clientId}${login} ${at}`
}

const PUBLIC = "https://acct.blob.core.windows.net/"

describe("credentials of Azure", () => {
  for (const [what, environment, expected] of [
    ["a key", { AZURE_STORAGE_KEY: KEY }, `${KEY} ${PUBLIC}`],
    ["a key with its account", { AZURE_STORAGE_KEY: KEY, AZURE_STORAGE_ACCOUNT: "acct" }, `${KEY} ${PUBLIC}`],
    ["a SAS token", { AZURE_STORAGE_SAS_TOKEN: SAS }, `${SAS} ${PUBLIC}`],
    ["a SAS token with its question mark", { AZURE_STORAGE_SAS_TOKEN: ` ?${SAS}\n` }, `${SAS} ${PUBLIC}`],
    ["a connection string", { AZURE_STORAGE_CONNECTION_STRING: STRING }, `${KEY} ${PUBLIC}`],
    [
      "a connection string of another cloud",
      { AZURE_STORAGE_CONNECTION_STRING: STRING.replace("core.windows.net", "core.chinacloudapi.cn") },
      `${KEY} https://acct.blob.core.chinacloudapi.cn/`
    ],
    [
      "a connection string with a SAS token and an endpoint",
      { AZURE_STORAGE_CONNECTION_STRING: `BlobEndpoint=http://127.0.0.1:1/acct/;SharedAccessSignature=${SAS}` },
      `${SAS} http://127.0.0.1:1/acct`
    ],
    [
      "the account's own key before that of all",
      { AZURE_STORAGE_KEY: OTHER_KEY, AZURE_STORAGE_KEY_ACCT: KEY },
      `${KEY} ${PUBLIC}`
    ],
    [
      "a key where the connection string is another account's",
      { AZURE_STORAGE_CONNECTION_STRING: STRING.replace("=acct", "=other"), AZURE_STORAGE_KEY: OTHER_KEY },
      `${OTHER_KEY} ${PUBLIC}`
    ]
  ] as ReadonlyArray<readonly [string, AzureEnvironment, string]>) {
    it(`are found in ${what}`, () => assert.strictEqual(shown(environment), expected))
  }

  const workload = { AZURE_FEDERATED_TOKEN_FILE: "/t", AZURE_TENANT_ID: "ten", AZURE_CLIENT_ID: "cli" }
  const service = { IDENTITY_ENDPOINT: "http://127.0.0.1:4/msi/token", IDENTITY_HEADER: "h" }
  for (const [what, environment, expected] of [
    ["the machine where nothing is set", {}, "machine undefined"],
    ["the machine, one of several", { AZURE_CLIENT_ID: "cli" }, "machine cli"],
    [
      "the machine where the key is another account's",
      { AZURE_STORAGE_KEY: KEY, AZURE_STORAGE_ACCOUNT: "other" },
      "machine undefined"
    ],
    ["a pod", { ...service, ...workload }, "workload cli ten https://login.microsoftonline.com"],
    [
      "a principal of another cloud",
      {
        AZURE_TENANT_ID: "ten",
        AZURE_CLIENT_ID: "cli",
        AZURE_CLIENT_SECRET: "c2VjcmV0",
        AZURE_AUTHORITY_HOST: "https://login.chinacloudapi.cn/"
      },
      "principal cli ten https://login.chinacloudapi.cn"
    ],
    ["an app", service, "service undefined"]
  ] as ReadonlyArray<readonly [string, AzureEnvironment, string]>) {
    it(`are those of ${what}`, () => assert.strictEqual(shown(environment), `${expected} ${PUBLIC}`))
  }

  it("of an identity go to no emulator by themselves, and never unencrypted over a network", () => {
    const [emulator, plain] = [{ endpoint: "http://127.0.0.1:1/acct" }, { endpoint: "http://store.example/acct" }]
    assert.match(shown({}, emulator), /no credentials .* AZURE_STORAGE_KEY_ACCT.*only over https/)
    assert.match(shown(workload, emulator), /^workload/)
    assert.match(shown(workload, plain), /only over https/)
    assert.match(
      shown({ ...workload, AZURE_AUTHORITY_HOST: "http://login.example" }),
      /AZURE_AUTHORITY_HOST must be an https/
    )
  })

  it.each([
    ["internet routing", "https://acct-internetrouting.blob.core.windows.net", "/"],
    ["a domain of the customer's", "https://blobs.example.org", "/"],
    ["an emulator of another machine", "http://azurite:10000", "/acct"],
    ["an emulator behind TLS", "https://azurite.test.svc:10000", "/acct"],
    ["an emulator with the account in its host", "http://acct.blob.localhost:10000", "/"]
  ])("go to %s with the account in the path only where the service has it there", (_, endpoint, path) => {
    assert.strictEqual(shown({ AZURE_STORAGE_KEY: KEY }, { endpoint }), `${KEY} ${endpoint}${path}`)
  })

  it("are a SAS token whose permissions stand in a stored access policy", () => {
    const token = "sv=2026-10-06&sr=c&si=agents&sig=abc%3D"
    assert.strictEqual(shown({ AZURE_STORAGE_SAS_TOKEN: token }), `${token} ${PUBLIC}`)
    assert.match(shown({ AZURE_STORAGE_SAS_TOKEN: "sv=2026-10-06&sig=abc" }), /sig=… and sp=… or si=…/)
  })

  it("go with the endpoint of the topology, with the account in its path where no host names it", () => {
    const environment = { AZURE_STORAGE_CONNECTION_STRING: STRING }
    assert.strictEqual(shown(environment, { endpoint: "http://127.0.0.1:1" }), `${KEY} http://127.0.0.1:1/acct`)
    assert.strictEqual(shown(environment, { endpoint: "http://127.0.0.1:1/acct/" }), `${KEY} http://127.0.0.1:1/acct`)
    assert.strictEqual(shown(environment, { endpoint: "https://acct.example.org" }), `${KEY} https://acct.example.org/`)
  })

  for (const [what, environment, text] of [
    ["the tenant is missing", { AZURE_CLIENT_SECRET: "c2VjcmV0", AZURE_CLIENT_ID: "c" }, /without AZURE_TENANT_ID/],
    ["the client is missing", { AZURE_FEDERATED_TOKEN_FILE: "f", AZURE_TENANT_ID: "t" }, /without AZURE_CLIENT_ID/],
    [
      "an address is none",
      { ...workload, AZURE_AUTHORITY_HOST: "c2VjcmV0" },
      /AZURE_AUTHORITY_HOST must be an https URL/
    ],
    ["the key is cut short", { AZURE_STORAGE_KEY: "c2VjcmV0" }, /AZURE_STORAGE_KEY is not a valid account key/],
    [
      "the token is no token",
      { AZURE_STORAGE_SAS_TOKEN: "c2VjcmV0" },
      /AZURE_STORAGE_SAS_TOKEN is not a valid SAS token/
    ],
    [
      "the connection string is cut short",
      { AZURE_STORAGE_CONNECTION_STRING: "AccountName=acct;c2VjcmV0" },
      /neither AccountKey nor/
    ]
  ] as ReadonlyArray<readonly [string, AzureEnvironment, RegExp]>) {
    it(`are refused with the fix where ${what}`, () => {
      assert.match(shown(environment), text)
      assert.notInclude(shown(environment), "c2VjcmV0")
    })
  }

  for (const [what, location, text] of [
    ["an account with capitals", { account: "Acct" }, /not a valid storage account name/],
    ["a container with two dashes", { container: "a--b" }, /not a valid container name/],
    ["a container of two letters", { container: "ab" }, /not a valid container name/],
    ["an endpoint that is no URL", { endpoint: "there" }, /http or https/],
    ["an endpoint with a token in it", { endpoint: "https://h/?sig=c2VjcmV0" }, /http or https/]
  ] as ReadonlyArray<readonly [string, Partial<AzureLocation>, RegExp]>) {
    it(`are not looked for at ${what}`, () => {
      const refused = shown({ AZURE_STORAGE_KEY: KEY }, location)
      assert.match(refused, text)
      assert.notInclude(refused, "c2VjcmV0")
    })
  }
})
