/**
 * Goal: what is not known of a failure is never told as known, and every message names server, field and fix.
 * Method: errors as the driver and Node make them. What real servers do is tested in test/postgres.
 */
import { assert, describe, it } from "vitest"
import {
  connectFailure,
  isUnconfirmed,
  lostFailure,
  type PostgresFailure,
  refusal,
  statementFailure,
  unconfirmedFailure,
  timeoutFailure
} from "#backends/metadata/postgres/failure.ts"

const SERVER = { field: "metadata.url", host: "db.example", port: 5432, database: "orders", user: "app" }

const coded = (code: string, message = "as the server says"): Error => Object.assign(new Error(message), { code })

const facts = ({ reason, outcome, scope }: PostgresFailure): string => `${reason} ${outcome} ${scope}`

describe("a failure to connect", () => {
  const cases: ReadonlyArray<readonly [code: string, expected: string, message: RegExp]> = [
    ["ECONNREFUSED", "Unavailable", /nothing is listening at db\.example:5432 \(metadata\.url\): start the database/],
    ["ENOTFOUND", "Unavailable", /the host name "db\.example" cannot be resolved/],
    ["EHOSTUNREACH", "Unavailable", /no network route/],
    ["ECONNRESET", "Unavailable", /cannot connect to db\.example:5432/],
    ["28P01", "Misconfigured", /rejected the password of user "app"/],
    ["28000", "Misconfigured", /denied access to user "app" \(metadata\.url\): as the server says/],
    ["3D000", "Misconfigured", /the database "orders" does not exist .*CREATE DATABASE "orders"/],
    ["53300", "Unavailable", /has reached its connection limit/],
    ["57P03", "Unavailable", /is starting up or shutting down/],
    ["42501", "Misconfigured", /GRANT CONNECT ON DATABASE "orders" TO "app"/],
    ["DEPTH_ZERO_SELF_SIGNED_CERT", "Misconfigured", /is not trusted .*sslrootcert/],
    ["ERR_TLS_CERT_ALTNAME_INVALID", "Misconfigured", /is not trusted/],
    ["0A000", "Misconfigured", /refused the connection/],
    ["99999", "Unavailable", /refused the connection/]
  ]
  for (const [code, reason, message] of cases) {
    it(`with ${code} is definite, of the server, and says what to do`, () => {
      const failure = connectFailure(coded(code), SERVER)
      assert.strictEqual(facts(failure), `${reason} definite server`)
      assert.match(failure.message, message)
      assert.include(failure.message, "(metadata.url)")
    })
  }

  it("of several addresses is told by the first of its causes", () => {
    const error = Object.assign(new AggregateError([coded("ETIMEDOUT", "connect ETIMEDOUT 10.0.0.1:5432")], ""), {
      code: "ETIMEDOUT"
    })
    assert.match(connectFailure(error, SERVER).message, /connect ETIMEDOUT 10\.0\.0\.1:5432/)
  })

  it("that says already what it means stays as it is", () => {
    const failure = refusal("Misconfigured", "no TLS")
    assert.strictEqual(connectFailure(failure, SERVER), failure)
  })

  it("to an IPv6 address shows that in brackets", () => {
    assert.match(connectFailure(coded("ECONNREFUSED"), { ...SERVER, host: "::1" }).message, /at \[::1\]:5432/)
  })
})

describe("a disk that is full", () => {
  const failed = (severity?: string) =>
    statementFailure(Object.assign(coded("53100", "could not extend file"), { severity }), "append", SERVER)

  it("is told with its fix, and after an ordinary error nothing was written", () => {
    assert.strictEqual(facts(failed("ERROR")), "StorageFull definite statement")
    assert.match(failed("ERROR").message, /^disk full: .*db\.example:5432 .*\(metadata\.url\).*free up space/)
  })

  it("may leave a commit where it ended the server", () => {
    for (const severity of ["PANIC", "FATAL", "PANIK", undefined]) {
      assert.strictEqual(failed(severity).outcome, "indefinite", severity)
    }
  })
})

describe("a failed statement", () => {
  const cases: ReadonlyArray<readonly [code: string, expected: string]> = [
    ["23505", "Corrupt definite statement"],
    ["40001", "Unavailable definite statement"],
    ["40P01", "Unavailable definite statement"],
    ["25006", "Unavailable definite server"],
    ["42P01", "Misconfigured definite statement"],
    ["53200", "Unavailable definite statement"],
    ["26000", "Unavailable definite connection"],
    ["40003", "Unavailable indefinite statement"],
    ["08006", "Unavailable indefinite connection"],
    ["57P01", "Unavailable indefinite connection"],
    ["57P02", "Unavailable indefinite connection"],
    ["57014", "TimedOut indefinite connection"],
    ["XX000", "Unavailable indefinite connection"],
    ["XXUUU", "Unavailable indefinite connection"],
    ["XX001", "Corrupt indefinite connection"],
    ["58030", "Unavailable indefinite statement"],
    ["99999", "Unavailable indefinite statement"]
  ]
  for (const [code, expected] of cases) {
    it(`with ${code} is ${expected}`, () => {
      assert.strictEqual(facts(statementFailure(coded(code), "append", SERVER)), expected)
    })
  }

  it("is run again only where the server has undone it and asks for that", () => {
    const asked = cases
      .map(([code]) => code)
      .filter((code) => statementFailure(coded(code), "append", SERVER).shouldRetry)
    assert.deepStrictEqual(asked, ["40001", "40P01"])
  })

  it("whose answer cannot be understood may have happened", () => {
    const failure = statementFailure(new Error("the database returned 9223372036854775807"), "read", SERVER)
    assert.strictEqual(facts(failure), "Corrupt indefinite connection")
  })

  it("whose connection is lost, or whose time is over, may have happened", () => {
    const lost = lostFailure("append", SERVER, coded("ECONNRESET", "read ECONNRESET"))
    assert.strictEqual(facts(lost), "Unavailable indefinite connection")
    assert.match(lost.message, /the connection to db\.example:5432 was lost during append: read ECONNRESET/)
    const late = timeoutFailure("append", SERVER, 10_000)
    assert.strictEqual(facts(late), "TimedOut indefinite connection")
    assert.match(late.message, /did not respond to append within 10000 ms/)
  })
})

describe("a notice beside a statement's answer", () => {
  // As PostgreSQL sends them: the text in the server's language.
  const notices: ReadonlyArray<readonly [what: string, routine: string | undefined, expected: boolean]> = [
    ["that the wait for a standby was cancelled", "SyncRepWaitForLSN", true],
    ["that a table is there already", "transformCreateStmt", false],
    ["that the server was built with another collation", "CheckMyDatabase", false],
    ["of a server that does not say who reports it", undefined, false]
  ]
  for (const [what, routine, expected] of notices) {
    it(`${what} ${expected ? "takes back" : "leaves"} the answer`, () => {
      const notice = { severity: "WARNUNG", code: "01000", routine }
      assert.strictEqual(isUnconfirmed(notice), expected)
    })
  }

  it("of an unconfirmed commit leaves it open whether that lasts", () => {
    const failure = unconfirmedFailure("append", SERVER)
    assert.strictEqual(facts(failure), "Unavailable indefinite statement")
    assert.match(failure.message, /db\.example:5432: append: .*standby was cancelled \(metadata\.url\)/)
  })
})
