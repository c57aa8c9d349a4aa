/**
 * The program of secured-clients.ts for kafkajs and @platformatic/kafka. An extra first argument selects the library.
 */
import { readFileSync } from "node:fs"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { type ConnectionOptions } from "node:tls"
import { Consumer, Producer, stringDeserializers, stringSerializers } from "@platformatic/kafka"
import { Kafka, type SASLOptions, logLevel } from "kafkajs"
import { MECHANISMS, type Mechanism } from "../../compat/security/credentials.ts"

interface Application {
  readonly name: string
  readonly bootstrap: string
  readonly tls: ConnectionOptions | undefined
  readonly mechanism: Mechanism | undefined
  readonly secret: string
}

const pauseMs = 200
const [library, caFile = "", username = ""] = process.argv.slice(2)

async function withKafkajs({ name, bootstrap, tls, mechanism, secret }: Application): Promise<void> {
  const oauthBearerProvider = async () => ({ value: await token(secret) })
  const sasl = { mechanism: mechanism?.toLowerCase(), username, password: secret, oauthBearerProvider } as SASLOptions
  const kafka = new Kafka({
    brokers: bootstrap.split(","),
    ssl: tls ?? false,
    ...(mechanism === undefined ? {} : { sasl }),
    // The defaults do not fit the tests. One second is too short for a handshake on a busy machine, and the default
    // reauthentication margin is longer than the tests' sessions.
    connectionTimeout: 10_000,
    reauthenticationThreshold: 2_000,
    retry: { retries: 30, maxRetryTime: 1_000 },
    logLevel: logLevel.WARN
  })
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  const consumer = kafka.consumer({ groupId: name, maxWaitTimeInMs: 500, sessionTimeout: 10_000 })
  consumer.on("consumer.crash", ({ payload }) => {
    if (!payload.restart) console.log(name, "ERROR", messagesOf(payload.error))
  })
  await consumer.subscribe({ topics: [name], fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => console.log(`${name} READ ${String(message.value)} ${message.offset}`)
  })
  await write(name, (value) => producer.send({ topic: name, messages: [{ value }] }))
}

async function withPlatformatic({ name, bootstrap, tls, mechanism, secret }: Application): Promise<void> {
  // Without a validator, the client treats the broker's rejection of a token as a success.
  const authBytesValidator = (refusal: Buffer, done: (error: Error | null, bytes: Buffer) => void): void =>
    done(refusal.length > 0 ? new Error(refusal.toString()) : null, refusal)
  const login =
    mechanism === "OAUTHBEARER" ? { token: () => token(secret), authBytesValidator } : { username, password: secret }
  const options = {
    clientId: name,
    bootstrapBrokers: bootstrap.split(","),
    connectTimeout: 30_000,
    retries: 30,
    ...(tls === undefined ? {} : { tls }),
    ...(mechanism === undefined ? {} : { sasl: { mechanism, ...login } })
  }
  // The client retries failed authentication like any other error, so first probe without retries to get the error.
  const probe = new Producer({ ...options, retries: 0 })
  await probe.metadata({ topics: [] }).finally(() => probe.close())
  const producer = new Producer({ ...options, idempotent: true, serializers: stringSerializers })
  const consumer = new Consumer({ ...options, groupId: name, deserializers: stringDeserializers })
  const read = async (): Promise<void> => {
    const records = await consumer.consume({ topics: [name], mode: "earliest", maxWaitTime: 500 })
    for await (const { value, offset } of records) console.log(`${name} READ ${value} ${offset}`)
  }
  await Promise.all([read(), write(name, (value) => producer.send({ messages: [{ topic: name, value }] }))])
}

async function write(name: string, send: (value: string) => Promise<unknown>): Promise<void> {
  for (let number = 0; ; number++) {
    await send(String(number))
    console.log(`${name} ACK ${number}`)
    await sleep(pauseMs)
  }
}

async function token(url: string): Promise<string> {
  const response = await fetch(url, { method: "POST" })
  return ((await response.json()) as { readonly access_token: string }).access_token
}

function messagesOf(error: unknown): string {
  const chain = new Set([error])
  for (const each of chain) {
    if (each instanceof AggregateError) chain.add(each.errors.at(-1))
    if (each instanceof Error && each.cause !== undefined) chain.add(each.cause)
  }
  return [...chain].map(String).join(" ").replaceAll("\n", " ")
}

for await (const line of createInterface(process.stdin)) {
  const [name = "", bootstrap = "", method, secret = ""] = line.split(" ")
  const own = method === "mTLS" ? { cert: readFileSync(secret), key: readFileSync(secret) } : {}
  const tls = method === "PLAINTEXT" ? undefined : { ca: readFileSync(caFile), ...own }
  const mechanism = MECHANISMS.find((each) => each === method)
  const run = library === "kafkajs" ? withKafkajs : withPlatformatic
  run({ name, bootstrap, tls, mechanism, secret }).catch((error: unknown) =>
    console.log(name, "ERROR", messagesOf(error))
  )
}
process.exit()
