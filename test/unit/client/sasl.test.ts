/**
 * Goal: each mechanism says what its standard says, believes no broker without a proof, and names no secret.
 * Method: the exchanges of RFC 7677; signatures that AWS' own library made; wrong answers.
 */
import { assert, describe, it } from "vitest"
import { payloadOf } from "#core/client/sasl/aws-msk-iam.ts"
import { plainExchange, SaslRefused } from "#core/client/sasl/exchange.ts"
import { bearerExchange } from "#core/client/sasl/oauth-bearer.ts"
import { scramExchange } from "#core/client/sasl/scram.ts"

describe("SCRAM", () => {
  const nonce = "rOprNGfwEbeRWgbNEkqO"
  const serverNonce = `${nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0`
  const serverFirst = `r=${serverNonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`
  const begin = () => scramExchange({ mechanism: "SCRAM-SHA-256", username: "user", password: "pencil", nonce })
  const next = (exchange: ReturnType<typeof begin>, text: string) => exchange.next(Buffer.from(text))?.toString()

  it("proves the password, and checks that the broker knows it", () => {
    const exchange = begin()
    assert.equal(exchange.first.toString(), `n,,n=user,r=${nonce}`)
    assert.equal(next(exchange, serverFirst), `c=biws,r=${serverNonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`)
    assert.isUndefined(next(exchange, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="))
  })

  it("escapes what separates fields", () => {
    const { first } = scramExchange({ mechanism: "SCRAM-SHA-512", username: "a=b,c", password: "", nonce })
    assert.equal(first.toString(), `n,,n=a=3Db=2Cc,r=${nonce}`)
  })

  it.each([
    ["no proof", "v=", /impostor/],
    ["another proof", "v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", /impostor/],
    ["a refusal", "e=unknown-user", /unknown-user/]
  ])("refuses a broker with %s", (_, serverFinal, message) => {
    const exchange = begin()
    next(exchange, serverFirst)
    assert.throws(() => next(exchange, serverFinal), message)
  })

  it.each([
    ["a nonce of another login", "r=abc,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"],
    ["no nonce of its own", `r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`],
    ["too few iterations", `r=${serverNonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=1`],
    ["work for hours", `r=${serverNonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=999999999`],
    ["something else", "hello"]
  ])("refuses a broker that begins with %s", (_, text) => {
    assert.throws(() => next(begin(), text), SaslRefused)
  })
})

it("PLAIN says everything at once", () => {
  const { first, next } = plainExchange({ username: "alice", password: "pa ss" })
  assert.equal(first.toString(), "\0alice\0pa ss")
  assert.isUndefined(next(Buffer.alloc(0)))
})

describe("OAUTHBEARER", () => {
  it("sends the token with its extensions, and hears why it is refused", () => {
    const refusals: Array<string> = []
    const extensions = { logicalCluster: "lkc-1" }
    const { first, next } = bearerExchange({ value: "a.b-c", extensions }, (why) => refusals.push(why))
    assert.equal(first.toString(), "n,,\u0001auth=Bearer a.b-c\u0001logicalCluster=lkc-1\u0001\u0001")
    assert.isUndefined(next(Buffer.alloc(0)))
    assert.deepEqual(next(Buffer.from('{"status":"invalid_token"}')), Buffer.from([1]))
    assert.deepEqual(refusals, ["the broker rejected the token: invalid_token"])
  })

  it("refuses a token that would be more than one, without naming it", () => {
    assert.throws(
      () => bearerExchange({ value: "abc\u0001auth=x" }, () => {}),
      /^the token is invalid: it contains characters that a bearer token cannot have$/
    )
  })
})

describe("AWS_MSK_IAM", () => {
  const host = "b-1.orders.abc123.c2.kafka.eu-west-1.amazonaws.com"
  const now = "2026-01-02T03:04:05.678Z"
  const accessKeyId = "AKIDEXAMPLE"
  const secretAccessKey = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"

  it.each([
    [undefined, "128d536bec8a6cf068b86793d8f2a078767473257f4d916a3524b001fdeb2409"],
    ["a/token+with=signs", "e78e0e02f8985b551d985dc5c1eb62dfd873d45afb98eed5d19f948835acf6c0"]
  ])("signs as AWS does, with the session token %s", (sessionToken, signature) => {
    const payload = payloadOf({ host, now, keys: { accessKeyId, secretAccessKey, sessionToken } })
    assert.deepEqual(payload, {
      version: "2020_10_22",
      host,
      "user-agent": "meridian",
      action: "kafka-cluster:Connect",
      "x-amz-algorithm": "AWS4-HMAC-SHA256",
      "x-amz-credential": "AKIDEXAMPLE/20260102/eu-west-1/kafka-cluster/aws4_request",
      "x-amz-date": "20260102T030405Z",
      ...(sessionToken === undefined ? {} : { "x-amz-security-token": sessionToken }),
      "x-amz-signedheaders": "host",
      "x-amz-expires": "900",
      "x-amz-signature": signature
    })
  })

  it("asks for the region where the broker's name has none", () => {
    const keys = { accessKeyId, secretAccessKey }
    assert.throws(() => payloadOf({ host: "broker.test", now, keys }), /set the region/)
    assert.include(payloadOf({ host: "broker.test", region: "eu-west-1", now, keys }), { host: "broker.test" })
  })
})
