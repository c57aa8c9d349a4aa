/**
 * Goal: whatever frames come to the port for other agents, the agent answers or closes the connection with one log event;
 * it never falls, hangs, answers out of order, or keeps memory, and no handler sees a request of a stranger. Method: good
 * and mutated frames mixed, on pipelined connections cut into pieces of any size, against a real listener without a
 * network, with handlers that take their time; each connection's fate is compared with what its bytes deserve, by a second
 * reading of them.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Layer, References } from "effect"
import { limits } from "#core/model/limits.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { PeerHello } from "#core/peer/api/10000-peer-hello.ts"
import { PeerSubmit } from "#core/peer/api/10001-peer-submit.ts"
import { PeerEntries } from "#core/peer/api/10002-peer-entries.ts"
import { PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { PeerBlock } from "#core/peer/api/10004-peer-block.ts"
import { PeerGroup } from "#core/peer/api/10005-peer-group.ts"
import { PeerWriteCheck } from "#core/peer/api/10006-peer-write-check.ts"
import { PeerAddresses } from "#core/peer/api/10007-peer-addresses.ts"
import { PeerReport } from "#core/peer/api/10008-peer-report.ts"
import { PeerProof } from "#core/peer/api/10009-peer-proof.ts"
import { PeerUpkeep } from "#core/peer/api/10012-peer-upkeep.ts"
import { PeerPut } from "#core/peer/api/10013-peer-put.ts"
import { PeerSubmitEarly } from "#core/peer/api/10014-peer-submit-early.ts"
import { PeerQuorumReached } from "#core/peer/api/10015-peer-quorum-reached.ts"
import { PeerDenials } from "#core/peer/api/10010-peer-denials.ts"
import { PeerCommand } from "#core/peer/api/10011-peer-command.ts"
import { peerApis } from "#core/peer/peer-session.ts"
import { refusalOf } from "#core/peer/peer-identity.ts"
import { listen, type PeerHandlers } from "#core/peer/peer-listener.ts"
import { type AcceptedTransport, Network } from "#core/ports/network.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { decodeCorrelationId, decodeRequestBody, decodeRequestHeader, encodeRequest } from "#core/protocol/frame.ts"
import { ProtocolError } from "#core/protocol/protocol-error.ts"
import { isServed, makeRegistry } from "#core/protocol/registry.ts"
import { type Api, type RequestOf } from "#core/protocol/schema.ts"
import { type Histograms, makeCounters, Metrics } from "#core/telemetry/metrics.ts"
import { onLog } from "../support/log-collector.ts"
import { scaled, testSeed } from "../support/random-runs.ts"
import { FuzzPeer } from "./fuzz-peer.ts"
import { FuzzRandom } from "./fuzz-random.ts"
import { mutate } from "./mutation.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"

const FRAMES = scaled(6_000)
const CONNECTIONS_AT_ONCE = 48
const FRAMES_PER_CONNECTION_MAX = 24
const IDLE_TURNS_MAX = 20_000
const CLUSTER = "fuzz"
const SELF = { name: "self", session: "5".repeat(32), nodeId: 5, region: "r", zone: "z" }
const REGISTRY = makeRegistry<Api>(peerApis)

const frameOf = <A extends Api>(api: A, body: object, version = api.versionMin): Buffer =>
  Buffer.concat(encodeRequest({ api, version, correlationId: 0, clientId: "x", body: body as never }).chunks).subarray(
    4
  )

const HELLO = { clusterId: CLUSTER, ...SELF, secret: null }
const ROW = { seq: 1, epoch: 1, nonce: "a".repeat(32), prevNonce: "b".repeat(32), isKept: false }
const GOOD_HELLO = frameOf(PeerHello, HELLO)
const APIVERSIONS = frameOf(ApiVersions, { clientSoftwareName: "a", clientSoftwareVersion: "1" }, 4)
const REQUESTS = [
  ...[0, 10, 3_000].map((bytes) => frameOf(PeerSubmit, { shard: 0, epoch: 1, command: Buffer.alloc(bytes, 1) })),
  ...[0, 1, 5].map((rows) =>
    frameOf(PeerEntries, {
      shard: 0,
      epoch: 1,
      tailSeq: rows,
      relayTo: [1, 2, 3].slice(0, rows),
      rows: Array.from({ length: rows }, () => ({ ...ROW, entry: Buffer.alloc(500, 2) }))
    })
  ),
  frameOf(PeerPing, { shard: 0 }),
  frameOf(PeerPut, { key: "segments/quorum/a", bucket: "one", crc: 7, segment: Buffer.alloc(700, 4) }),
  frameOf(PeerSubmitEarly, { shard: 0, epoch: 1, command: Buffer.alloc(10, 1) }),
  frameOf(PeerQuorumReached, { segmentId: "c".repeat(32), ackedBuckets: ["one", "two"] }),
  ...[0, 1, 40].map((runs) =>
    frameOf(PeerBlock, {
      segmentId: "c".repeat(32),
      createdAtMs: 1,
      bucketSet: "quorum",
      ackedBuckets: ["one", "two"].slice(0, runs),
      segmentBytes: 9_000,
      byteOffset: 8,
      byteLength: 4_000,
      runs: Array.from({ length: runs }, (_, index) => ({ byteOffset: 8 + 100 * index, byteLength: 100, crc: 7 }))
    })
  ),
  ...[0, 300].map((bytes) =>
    frameOf(PeerGroup, { shard: 0, epoch: 1, clientHost: "/10.0.0.1", request: Buffer.alloc(bytes, 3) })
  ),
  frameOf(PeerWriteCheck, {}),
  frameOf(PeerAddresses, {}),
  frameOf(PeerReport, {}),
  frameOf(PeerDenials, {}),
  frameOf(PeerCommand, { command: "clients", arguments: "{}" }),
  frameOf(PeerUpkeep, {
    shard: 0,
    epoch: 1,
    seq: 9,
    nonce: "1".repeat(32),
    task: 2,
    after: 1,
    through: 5,
    firstTopicId: "2".repeat(32),
    firstPartition: 0,
    lastTopicId: "3".repeat(32),
    lastPartition: 7
  }),
  APIVERSIONS,
  frameOf(ApiVersions, {}, 0)
]
const HELLOS = [
  frameOf(PeerHello, { ...HELLO, clusterId: "other" }),
  frameOf(PeerHello, { ...HELLO, secret: Buffer.alloc(100) }),
  GOOD_HELLO
]
const CORPUS = [...REQUESTS, ...HELLOS]

interface Expectation {
  readonly answers: number
  /** Correlation ids of those that leave when they are there, and are not waited for where the listener hangs up. */
  readonly unordered: ReadonlySet<number>
  /** The listener hangs up after them. */
  readonly mustClose: boolean
  /** Requests that handlers see. */
  readonly handled: number
}

const UNORDERED: ReadonlySet<number> = new Set([
  PeerGroup.key,
  PeerWriteCheck.key,
  PeerReport.key,
  PeerDenials.key,
  PeerCommand.key,
  PeerUpkeep.key,
  PeerPut.key
])

/** A second reading of the bytes, apart from the listener's. */
const expectationOf = (stream: Buffer): Expectation => {
  let greeting: "awaited" | "refused" | "accepted" = "awaited"
  let answers = 0
  let handled = 0
  const unordered = new Set<number>()
  for (let at = 0; stream.length - at >= 4;) {
    const bytes = stream.readInt32BE(at)
    const bytesMax = greeting === "accepted" ? limits.peerFrameBytesMax : peerLimits.peerHelloBytesMax
    if (bytes < 8 || bytes > bytesMax) return { answers, unordered, handled, mustClose: true }
    if (stream.length - at - 4 < bytes) break
    const frame = stream.subarray(at + 4, at + 4 + bytes)
    at += 4 + bytes
    const request = requestOf(frame)
    if (request === undefined) return { answers, unordered, handled, mustClose: true }
    if (request.key === PeerHello.key) {
      if (greeting !== "awaited") return { answers, unordered, handled, mustClose: true }
      const hello = request.body as RequestOf<typeof PeerHello>
      greeting = refusalOf(hello, CLUSTER) === undefined ? "accepted" : "refused"
    } else if (request.key !== ApiVersions.key) {
      // An agent without a secret asks for no proof.
      if (greeting !== "accepted" || request.key === PeerProof.key)
        return { answers, unordered, handled, mustClose: true }
      handled++
      if (UNORDERED.has(request.key)) unordered.add(answers)
    }
    answers++
  }
  return { answers, unordered, handled, mustClose: false }
}

const requestOf = (frame: Buffer): { readonly key: number; readonly body: unknown } | undefined => {
  try {
    const header = decodeRequestHeader(frame, REGISTRY)
    const api = REGISTRY.get(header.apiKey)!
    if (api.key === ApiVersions.key && !isServed(api, header.apiVersion)) return { key: api.key, body: undefined }
    return { key: api.key, body: decodeRequestBody(api, header, frame) }
  } catch (error) {
    assert.instanceOf(error, ProtocolError)
    return undefined
  }
}

/** Handlers that answer now or some turns later, and count who is under way. */
class SlowHandlers implements PeerHandlers {
  readonly #random: FuzzRandom
  seen = 0
  running = 0

  constructor(random: FuzzRandom) {
    this.#random = random
  }

  readonly submit: PeerHandlers["submit"] = ({ command }) =>
    this.#answer({ errorCode: 0, errorMessage: null, seq: 1, answer: command })
  readonly submitEarly: PeerHandlers["submitEarly"] = this.submit
  readonly quorumReached: PeerHandlers["quorumReached"] = () => this.#answer({})
  readonly put: PeerHandlers["put"] = () => this.#answer({ errorCode: 0, errorMessage: null })
  readonly entries: PeerHandlers["entries"] = ({ tailSeq }) => this.#answer({ errorCode: 0, appliedSeq: tailSeq })
  readonly ping: PeerHandlers["ping"] = () =>
    this.#answer({ epoch: 1, isActing: true, tailSeq: 1, tailNonce: ROW.nonce, formatLevel: 7 })
  readonly block: PeerHandlers["block"] = ({ byteLength }) =>
    this.#answer({ errorCode: 0, errorMessage: null, bytes: Buffer.alloc(Math.max(0, Math.min(byteLength, 5_000))) })
  readonly addresses: PeerHandlers["addresses"] = () =>
    this.#answer({ addresses: [{ clientsOf: "r", nodeId: 1, host: "h", port: 1 }], secured: [] })
  readonly writeCheck: PeerHandlers["writeCheck"] = () => this.#answer({ isWriting: true })
  readonly report: PeerHandlers["report"] = () => this.#answer({ report: Buffer.alloc(0) })
  readonly upkeep: PeerHandlers["upkeep"] = () => this.#answer({ errorCode: 0, errorMessage: null, result: 1 })
  readonly denials: PeerHandlers["denials"] = () => this.#answer({ report: Buffer.alloc(0) })
  readonly command: PeerHandlers["command"] = () => this.#answer({ errorMessage: null, result: Buffer.alloc(0) })
  readonly group: PeerHandlers["group"] = ({ request }, _from, park) => {
    if (this.#random.oneIn(2)) park()
    return this.#answer({ errorCode: 0, errorMessage: null, answer: request })
  }

  #answer<A>(answer: A): Effect.Effect<A> {
    return Effect.suspend(() => {
      this.seen++
      this.running++
      const turns = this.#random.oneIn(2) ? 0 : this.#random.below(4)
      const wait = Effect.promise(async () => {
        for (let turn = 0; turn < turns; turn++) await nextTurn()
      })
      return Effect.ensuring(
        turns === 0 ? Effect.succeed(answer) : Effect.as(wait, answer),
        Effect.sync(() => this.running--)
      )
    })
  }
}

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

const framed = (frame: Buffer, correlationId: number): Buffer => {
  const bytes = Buffer.alloc(4 + frame.length)
  bytes.writeInt32BE(frame.length)
  frame.copy(bytes, 4)
  // Distinct ones show answers out of order.
  if (frame.length >= 8) bytes.writeInt32BE(correlationId, 8)
  return bytes
}

/** None between the bounds before and after the hello: which of them holds depends on whether the hello is answered yet. */
const LENGTH_LIES = [0, -1, 7, 8, limits.peerFrameBytesMax + 1, 0x7fffffff]

const streamOf = (random: FuzzRandom): Buffer => {
  const parts: Array<Buffer> = []
  if (random.oneIn(2)) parts.push(APIVERSIONS)
  if (!random.oneIn(6)) parts.push(GOOD_HELLO)
  const count = 1 + random.below(random.oneIn(2) ? FRAMES_PER_CONNECTION_MAX : 4)
  for (let index = 0; index < count; index++) {
    const frame = random.oneIn(20) ? random.pick(HELLOS) : random.pick(REQUESTS)
    parts.push(random.oneIn(4) ? mutate(frame, random, () => random.pick(CORPUS)) : frame)
  }
  const frames = parts.map((frame, index) => framed(frame, index))
  if (random.oneIn(30)) frames[random.below(frames.length)]!.writeInt32BE(random.pick(LENGTH_LIES), 0)
  const stream = Buffer.concat(frames)
  return random.oneIn(12) ? stream.subarray(0, random.below(stream.length + 1)) : stream
}

const piecesOf = (stream: Buffer, random: FuzzRandom): ReadonlyArray<Buffer> => {
  if (random.oneIn(2)) return [stream]
  const bytesMax = random.pick([7, 64, 512])
  const pieces: Array<Buffer> = []
  for (let at = 0; at < stream.length;) {
    const bytes = 1 + random.below(bytesMax)
    pieces.push(stream.subarray(at, at + bytes))
    at += bytes
  }
  return pieces
}

interface Connected {
  readonly peer: FuzzPeer
  readonly stream: Buffer
  readonly expected: Expectation
}

const isDecided = ({ peer, expected }: Connected): boolean =>
  expected.mustClose ? peer.endedBy === "agent" : peer.isAllSent && peer.answers.length >= expected.answers

/** Correlation ids count the requests of a connection. */
const answersProblem = (
  ids: ReadonlyArray<number>,
  { answers, unordered, mustClose }: Expectation
): string | undefined => {
  const ordered = ids.filter((id) => !unordered.has(id))
  const misplaced = ordered.findIndex((id, index) => index > 0 && id <= ordered[index - 1]!)
  if (misplaced !== -1) return `answer ${misplaced} is another's`
  if (new Set(ids).size < ids.length || ids.some((id) => id < 0 || id >= answers)) return "answers to nothing asked"
  const isWhole = ordered.length === answers - unordered.size && (mustClose || ids.length === answers)
  return isWhole ? undefined : `${ids.length} answers of ${answers}, ${unordered.size} of them loose`
}

describe("hostile frames to the port for other agents", () => {
  it("start from a valid request of every API that has a handler", () => {
    const covered = new Set([...CORPUS.map((frame) => frame.readInt16BE(0)), PeerProof.key])
    assert.deepEqual(
      peerApis.filter(({ key }) => !covered.has(key)).map(({ name }) => name),
      []
    )
  })

  // The test clock stands still, so a slow machine cannot make a connection miss the deadline for its hello.
  it.effect("are answered in order or close their connection with one log event, and leave nothing behind", () =>
    Effect.gen(function* () {
      const seed = testSeed()
      const random = new FuzzRandom(seed)
      // Apart: when handlers draw depends on time.
      const handlers = new SlowHandlers(new FuzzRandom(random.next()))
      const observed = new Map<string, () => Iterable<Observation>>()
      const closings = new Map<string, number>()
      let accept: (transport: AcceptedTransport) => void = () => {}
      const network = Network.of({
        listen: ({ onConnection }) =>
          Effect.sync(() => {
            accept = onConnection
            return 1
          })
      })
      yield* listen({ host: "", port: 0, self: SELF, clusterId: CLUSTER, handlers, connectionsMax: 1_000 }).pipe(
        Effect.provideService(Network, network),
        Effect.provideService(Metrics, metricsOf(observed)),
        Effect.provide(countingLogger(closings)),
        // Only the first closed connection of a host is a warning.
        Effect.provideService(References.MinimumLogLevel, "Debug")
      )
      const valueOf = (name: string, outcome?: string): number =>
        [...observed.get(name)!()].find(({ attributes }) => attributes?.["outcome"] === outcome)!.value
      const round = async (streams: ReadonlyArray<Buffer>): Promise<ReadonlyArray<Connected>> => {
        const seenBefore = handlers.seen
        const all = streams.map((stream, index): Connected => {
          const peer = new FuzzPeer(`fuzz:${index}`)
          peer.isStalled = random.oneIn(20)
          accept(peer)
          peer.send(piecesOf(stream, random))
          return { peer, stream, expected: expectationOf(stream) }
        })
        const fail = (problem: string, { stream }: Connected): never =>
          assert.fail(`seed ${seed}: ${problem}: ${stream.toString("hex").slice(0, 4_000)}`)
        for (let turn = 0; !all.every(isDecided); turn++) {
          if (turn > IDLE_TURNS_MAX)
            fail(
              "hangs",
              all.find((each) => !isDecided(each))!
            )
          await nextTurn()
          if (turn > 2) for (const { peer } of all) peer.drain()
        }
        for (const { peer } of all) peer.hangUp()
        for (let turn = 0; valueOf("meridian_peer_connections_open") > 0 || turn < 3; turn++) await nextTurn()
        for (const each of all) {
          const { peer, expected } = each
          const problem = answersProblem(peer.answers.map(decodeCorrelationId), expected)
          if (problem !== undefined) fail(problem, each)
          if ((closings.get(peer.peer) ?? 0) !== (expected.mustClose ? 1 : 0)) fail("log events", each)
        }
        closings.clear()
        assert.strictEqual(
          handlers.seen - seenBefore,
          all.reduce((sum, { expected }) => sum + expected.handled, 0)
        )
        assert.strictEqual(valueOf("meridian_peer_request_bytes_in_flight"), 0)
        assert.strictEqual(handlers.running, 0)
        return all
      }
      let [frames, answers, closed] = [0, 0, 0]
      while (frames < FRAMES) {
        const all = yield* Effect.promise(() =>
          round(Array.from({ length: CONNECTIONS_AT_ONCE }, () => streamOf(random)))
        )
        for (const { expected } of all) {
          frames += expected.answers + (expected.mustClose ? 1 : 0)
          answers += expected.answers
          closed += expected.mustClose ? 1 : 0
        }
      }
      assert.isAbove(answers, FRAMES / 2, "a good part gets behind the decoder")
      assert.isAbove(closed, FRAMES / 50, "a good part closes its connection")
      assert.strictEqual(valueOf("meridian_peer_requests", "defective"), 0)
      const good = [APIVERSIONS, GOOD_HELLO, ...REQUESTS].map((frame, index) => framed(frame, index))
      const [served] = yield* Effect.promise(() => round([Buffer.concat(good)]))
      assert.strictEqual(served!.expected.answers, good.length)
    })
  )
})

const countingLogger = (closings: Map<string, number>): Layer.Layer<never> =>
  onLog(({ event, fields }) => {
    const peer = String(fields["peer"])
    if (event === "connection.closed") closings.set(peer, (closings.get(peer) ?? 0) + 1)
    else assert.strictEqual(event, "peer.connection_refused")
  })

const metricsOf = (observed: Map<string, () => Iterable<Observation>>): Metrics["Service"] =>
  Metrics.of({
    counters: makeCounters(),
    record: {} as Histograms,
    observe: (name, read) => Effect.sync(() => void observed.set(name, read))
  })
