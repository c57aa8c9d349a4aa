/**
 * Goal: a server's URL means what it says; a wrong one is refused with the part that is wrong and the fix, never with the
 * password. Method: one case per part of a URL, and one secret that no message may hold.
 */
import { inspect } from "node:util"
import { Redacted } from "effect"
import { assert, describe, it } from "vitest"
import { parsePostgresUrl, type PostgresLocation } from "#regions/topology/postgres-url.ts"
import { parseMetadataUrl } from "#regions/topology/url.ts"
import { TEST_AUTHORITY } from "../../../samples/certificates.ts"

const DIRECTORY = "/etc/meridian"
const SECRET = "Hush4711"

const locationsOf = (url: string): ReadonlyArray<PostgresLocation> => {
  const locations = parsePostgresUrl(url, DIRECTORY)
  return typeof locations === "string" ? assert.fail(locations) : locations
}

const locationOf = (url: string): PostgresLocation => locationsOf(url)[0]!

it.each([
  ["a:1,b:2/x?target_session_attrs=read-write", "a 1, b 2"],
  ["a,b,c:7/x?target_session_attrs=primary", "a 5432, b 5432, c 7"],
  ["[::1]:1,[2001:db8::2], c/x", "::1 1, 2001:db8::2 5432, c 5432"],
  ["a,b/x?port=7", "a 7, b 7"],
  ["/x?host=a,::1,c&port=1,,3", "a 1, ::1 5432, c 3"],
  ["other:7/x?host=a,b", "a 7, b 7"],
  [`${encodeURIComponent("a:1,b:2")}/x`, "a 1, b 2"]
])("the multi-host URL …@%s names the servers %s", (rest, expected) => {
  const locations = locationsOf(`postgres://app:pass,word@${rest}`)
  assert.strictEqual(locations.map(({ host, port }) => `${host} ${port}`).join(", "), expected)
  for (const { password } of locations) assert.strictEqual(Redacted.value(password!), "pass,word")
})

describe("a database server's URL", () => {
  it("has defaults for what it does not say", () => {
    assert.deepStrictEqual(locationOf("postgres://app@db.example/orders"), {
      host: "db.example",
      port: 5432,
      database: "orders",
      user: "app",
      password: undefined,
      auth: "password",
      tls: "verify-full",
      caFile: undefined,
      certificateFile: undefined,
      keyFile: undefined,
      options: undefined,
      applicationName: "meridian"
    })
  })

  it("says all of it, in escapes where need be", () => {
    const url =
      "postgresql://app%40x:p%2Fa%3As%25@[::1]:26257/my%20db?sslmode=verify-full&sslrootcert=ca.pem" +
      "&sslcert=/etc/tls/app.pem&sslkey=keys/app.key&options=--cluster%3Dorders-4711&application_name=agents%20of%20east"
    const { password, ...rest } = locationOf(url)
    assert.strictEqual(Redacted.value(password!), "p/a:s%")
    assert.deepStrictEqual(rest, {
      host: "::1",
      port: 26_257,
      database: "my db",
      user: "app@x",
      auth: "password",
      tls: "verify-full",
      caFile: "/etc/meridian/ca.pem",
      certificateFile: "/etc/tls/app.pem",
      keyFile: "/etc/meridian/keys/app.key",
      options: "--cluster=orders-4711",
      applicationName: "agents of east"
    })
  })

  it("takes PEM text in the place of a file, and never shows it", () => {
    const { cert, key } = TEST_AUTHORITY.sign("agent")
    const urlOf = (sslkey: string) =>
      `postgres://app@db/x?${new URLSearchParams({ sslmode: "verify-full", sslrootcert: cert.replaceAll("\n", "\\n"), sslcert: cert, sslkey }).toString()}`
    const location = locationOf(urlOf(key))
    const { caFile, certificateFile, keyFile } = location
    assert.deepStrictEqual([caFile, certificateFile, keyFile].map(Redacted.value), [cert, cert, key])
    assert.notMatch(inspect(location) + JSON.stringify(location), /BEGIN/)
    for (const wrong of [cert, key.slice(0, 100), key.slice(30), btoa(key), key.replace(/-.*-|\n/g, "")]) {
      const problem = parsePostgresUrl(urlOf(wrong), DIRECTORY)
      assert.match(problem, /^has an sslkey that /)
      assert.notMatch(problem, /[\w+/]{30}/)
    }
  })

  it("verifies each server that is not on loopback, and every server for which it has a CA", () => {
    const modesOf = (query: string) =>
      locationsOf(`postgres://app@localhost,127.0.0.1,[::1],10.0.0.1,localhost.example/x${query}`).map(({ tls }) => tls)
    assert.deepEqual(modesOf(""), ["prefer", "prefer", "prefer", "verify-full", "verify-full"])
    assert.deepEqual(modesOf("?sslrootcert=ca.pem"), Array(5).fill("verify-full"))
  })

  it("asks for TLS in each of the ways that PostgreSQL's own clients know", () => {
    for (const mode of ["disable", "allow", "prefer", "require", "verify-full"]) {
      assert.strictEqual(locationOf(`postgres://app@db/x?sslmode=${mode}`).tls, mode)
    }
    for (const mode of ["require", "verify-ca", "verify-full"]) {
      const { tls, caFile } = locationOf(`postgres://app@db/x?sslmode=${mode}&sslrootcert=/ca.pem`)
      assert.deepStrictEqual([tls, caFile], [mode, "/ca.pem"])
    }
    const system = locationOf("postgres://app@db/x?sslrootcert=system")
    assert.deepStrictEqual([system.tls, system.caFile], ["verify-full", "system"])
  })

  it("may hold a colon and an at sign in its password, and an empty one", () => {
    assert.strictEqual(Redacted.value(locationOf("postgres://app:a:b@c@db/x").password!), "a:b@c")
    assert.strictEqual(Redacted.value(locationOf("postgres://app:@db/x").password!), "")
  })

  it("does not show its password when it is printed", () => {
    const location = locationOf(`postgres://app:${SECRET}@db/x`)
    assert.notInclude(`${JSON.stringify(location)} ${inspect(location)}`, SECRET)
  })
})

describe("a wrong URL of a database server", () => {
  const cases: ReadonlyArray<readonly [what: string, url: string, problem: string]> = [
    ["without slashes", `postgres:app:${SECRET}@db/x`, "is not the URL of a database server"],
    ["without a host", `postgres://app:${SECRET}@/x`, "names no host"],
    ["with an empty host", `postgres://app:${SECRET}@a,,b/x`, "remove the extra comma"],
    ["with a repeated host", `postgres://app:${SECRET}@a,a:5432/x`, "name each server once"],
    ["with semicolons between hosts", `postgres://app:${SECRET}@a;b/x`, "has an invalid host"],
    ["with a port in the host parameter", `postgres://app:${SECRET}@/x?host=a:1`, "has an invalid host"],
    ["with too few ports", `postgres://app:${SECRET}@a,b,c/x?port=1,2`, "or one for each"],
    ["with a port that is no number", `postgres://app:${SECRET}@a/x?port=1e3`, "has the port 1e3"],
    ["with a socket", `postgres://app:${SECRET}@/x?host=/run/postgresql`, "Unix socket"],
    ["for a standby", `postgres://app:${SECRET}@a,b/x?target_session_attrs=standby`, "need the primary"],
    ["with a login for each host", "postgres://u:p@a:1,u:p@b:2/x", "repeats the user for each host"],
    ["with a user for each host", "postgres://u@a,u@b,u@c/x", "repeats the user for each host"],
    ["with a wrong escape in a host", "postgres://u@a,%zz/x", "has a % in a host"],
    ["with a wrong escape in its database", "postgres://u@a/d%b", "has a % in the database"],
    ["without a user", "postgres://db/x", "names no user"],
    ["without a database", `postgres://app:${SECRET}@db`, "names no database"],
    ["without a database's name", `postgres://app:${SECRET}@db/?sslmode=require`, "names no database"],
    [
      "with a port out of range",
      `postgres://app:${SECRET}@db:65536/x`,
      "has the port 65536: write one from 1 to 65535"
    ],
    ["with port 0", `postgres://app:${SECRET}@db:0/x`, "has the port 0"],
    ["with a slash in its password", `postgres://app:${SECRET}/more@db/x`, "% escapes"],
    ["with a question mark in its password", `postgres://app:${SECRET}?more@db/x`, "% escapes"],
    ["with more after the name", `postgres://app:${SECRET}@db/x/y`, "has more after host and port"],
    ["with a bad escape", `postgres://app:${SECRET}%@db/x`, "write %25 for a percent sign"],
    ["with an unknown parameter", `postgres://app:${SECRET}@db/x?foo=1`, 'has an unknown parameter "foo": known are'],
    ["with a misspelt parameter", `postgres://app:${SECRET}@db/x?sslmod=require`, '(did you mean "sslmode"?)'],
    ["with a parameter twice", `postgres://app:${SECRET}@db/x?sslmode=require&sslmode=disable`, "has sslmode twice"],
    ["with an empty parameter", `postgres://app:${SECRET}@db/x?sslmode=`, "has sslmode without a value"],
    ["with a wrong sslmode", `postgres://app:${SECRET}@db/x?sslmode=requir`, '(did you mean "require"?)'],
    [
      "with an authority that nobody asks",
      `postgres://app:${SECRET}@db/x?sslmode=prefer&sslrootcert=ca.pem`,
      "write sslmode=verify-full"
    ],
    ["with any authority for any host", `postgres://app:${SECRET}@db/x?sslmode=verify-ca`, "sslrootcert=FILE"],
    [
      "with the system's authorities for any host",
      `postgres://app:${SECRET}@db/x?sslmode=require&sslrootcert=system`,
      "write sslmode=verify-full"
    ],
    [
      "with a parameter that others need",
      `postgres://app:${SECRET}@db/x?sslmode=require&channel_binding=require`,
      "has channel_binding, which is not supported: leave it out, sslmode=verify-full verifies the server"
    ],
    ["with a login that is none", `postgres://app:${SECRET}@db/x?auth=iam`, "has auth=iam: write aws-iam"],
    ["with two logins", `postgres://app:${SECRET}@db/x?auth=aws-iam`, "has both a password and auth=aws-iam"],
    ["with a token for an alias", "postgres://app@db/x?auth=aws-iam", "NAME.ID.us-east-1.rds.amazonaws.com"],
    [
      "with a token that could be read on its way",
      "postgres://app@a.b.us-east-1.rds.amazonaws.com/x?auth=aws-iam&sslmode=prefer",
      "write sslmode=verify-full"
    ],
    ["with a certificate without key", `postgres://app:${SECRET}@db/x?sslcert=a.pem`, "write both, or none"]
  ]
  for (const [what, url, problem] of cases) {
    it(`${what} is refused with what is wrong, and without the password`, () => {
      const message = parsePostgresUrl(url, DIRECTORY)
      assert.isString(message)
      assert.include(message as string, problem)
      assert.notInclude(message as string, SECRET)
    })
  }

  it("with a misspelt scheme is refused without the password", () => {
    const message = parseMetadataUrl(`postgre://app:${SECRET}@db/x`, DIRECTORY)
    assert.isString(message)
    assert.include(message as string, '(did you mean "postgres"?)')
    assert.notInclude(message as string, SECRET)
  })
})
