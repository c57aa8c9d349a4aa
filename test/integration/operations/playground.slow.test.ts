/**
 * Goal: the playground does what its help says: three regions that serve each other's records, agents that come back, a
 * clean stop that leaves nothing but data, and data that is there after the next start, also after kill -9.
 *
 * Method: the real command as a child process on free ports in a temporary directory, spoken to through our own client.
 * Waiting is for conditions with a deadline. Everything that was started is ended by its pid, whatever a test finds.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { PLAYGROUND_REGIONS, topologyText } from "../../../bin/commands/playground/plan.ts"
import { checkPort } from "../../../bin/process/port-check.ts"
import { startByNpm, startMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { NO_AUTOMATIC_GUESTS } from "../../support/agent-process.ts"
import { until } from "../../support/until.ts"
import { isAlive } from "#backends/is-alive.ts"
import { recordsOf } from "../connected-clients.ts"
import { KafkaClient } from "../kafka-client.ts"
import { HOST, areFree, freeBase, portsOf, start, startBy } from "../started-playground.ts"

const withClient = async <A>(port: number, use: (client: KafkaClient) => Promise<A>): Promise<A> => {
  const client = await KafkaClient.connect(port)
  return await use(client).finally(() => client.close())
}

const brokersAt = (port: number) =>
  withClient(port, (client) => client.request(Metadata, 12, { topics: [] })).then(({ brokers }) =>
    brokers.map((broker) => `${broker.host}:${broker.port}`)
  )

const TOPIC = "playground"

const produce = (port: number, ...values: ReadonlyArray<string>) =>
  withClient(port, async (client) => {
    const topics = [{ name: TOPIC, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
    await client.request(CreateTopics, 5, { topics })
    const records = values.map((value) => ({ key: null, value: Buffer.from(value) }))
    assert.strictEqual((await client.produce(TOPIC, buildBatch({ records, timestampMs: Date.now() }))).errorCode, 0)
  })

/** Returns the partition's values, or none while the agent does not know the topic. */
const consume = async (port: number): Promise<ReadonlyArray<string>> => {
  const { errorCode, records } = await withClient(port, (client) => client.fetch(TOPIC, { maxWaitMs: 100 }))
  return errorCode === 0 ? recordsOf(records).map(({ value }) => value) : []
}

/** An agent learns of what others appended with a short delay. */
const consumed = (port: number, count: number): Promise<ReadonlyArray<string>> =>
  until(`${count} records read at ${port}`, async () => {
    const values = await consume(port)
    return values.length >= count && values
  })

const httpStatus = async (port: number, path: string): Promise<number> =>
  (await fetch(`http://${HOST}:${port}${path}`)).status

/** With --log-format json everything on standard error is JSON with region and agent. */
const assertJsonLog = (stderr: string): void => {
  const lines = stderr.trimEnd().split("\n")
  assert.isAtLeast(lines.length, PLAYGROUND_REGIONS.length)
  const events = lines.map((line) => JSON.parse(line))
  for (const event of events) assert.containsAllKeys(event, ["time", "level", "eventName", "event", "region", "agent"])
  for (const region of PLAYGROUND_REGIONS) {
    const own = events.filter((event) => event.region === region)
    assert.include(own[0], { eventName: "agent.starting", node: process.version, cluster: "playground" })
    assert.match(own[0].version, /^\d+\.\d+\.\d+/)
    const { "worker.threads": _detected, ...settings } = own[0].settings
    assert.deepStrictEqual(settings, {
      "flush.interval.ms": 0,
      "segments.in.flight": 2,
      "clock.warmup.enable": false
    })
    assert.include(own.at(-1), { eventName: "agent.stopped", askedBy: "SIGTERM" })
  }
}

describe("playground", () => {
  it("an agent that dies is said to have died, comes back and serves what was written; a second Ctrl-C does not wait for one that hangs", async () => {
    const playground = await start(temporaryDirectory())
    const { meridian, kafka } = playground
    await produce(kafka, "before")
    const pid = playground.pidOf(1)!
    process.kill(pid, "SIGKILL")
    await until("said", () => /agent us-west-2-1 was killed \(SIGKILL\)/.test(meridian.output().stderr))
    await until("back", () => /agent us-west-2-1 is back/.test(meridian.output().stderr))
    assert.notStrictEqual(playground.pidOf(1), pid)
    assert.deepStrictEqual(await consume(kafka + 100), ["before"])
    assert.deepStrictEqual(await consume(kafka), ["before"], "the other regions were not disturbed")
    const agents = PLAYGROUND_REGIONS.map((_, region) => playground.pidOf(region)!)
    process.kill(agents[0]!, "SIGSTOP")
    let exitCode: number | null | undefined
    void meridian.ended.then((ended) => (exitCode = ended.exitCode))
    // Those shortly after the first are one keypress with it.
    await until("ended", () => exitCode !== undefined || (meridian.child.kill("SIGINT"), false))
    // null: one more came when the process was about to exit and had no handlers any more. A shell says 130 of both.
    assert.include([130, null], exitCode)
    await until("agents ended", () => !agents.some(isAlive))
  })

  it("what clashes with a running one is refused, and that one never notices", async () => {
    const playground = await start(temporaryDirectory(), "--no-restart")
    const { dir, kafka, meridian, supervisorPid } = playground
    const running = playground.pidOf(0)!
    const refusal = async (...args: ReadonlyArray<string>): Promise<string> => {
      const { exitCode, stderr } = await startMeridian(...args).ended
      assert.strictEqual(exitCode, 2, stderr)
      return stderr
    }

    const base = await freeBase()
    const flags = ["--port-base", String(base), "--http-port-base", String(base + 25)]
    assert.include(await refusal("playground", "--dir", dir, ...flags), `pid ${supervisorPid()}`)

    const agent = ["agent", "--config", join(dir, "topology.yaml"), "--name", "us-east-1-1", "--host", HOST]
    const onItsPort = ["--region", "us-east-1", "--port", String(kafka), "--http-port", String(kafka + 7)]
    assert.include(await refusal(...agent, ...onItsPort), `port ${kafka} is in use`)

    const [clients, peers, http] = [kafka + 5, kafka + 6, kafka + 7].map(String) as [string, string, string]
    const ports = ["--port", clients, "--peer-port", peers, "--http-port", http, ...NO_AUTOMATIC_GUESTS]
    assert.include(
      await refusal(...agent, "--region", "us-west-2", ...ports),
      `"us-east-1-1" is taken by an agent that runs at ${HOST}:${kafka} in region us-east-1`
    )

    // An agent notices that its name was taken when it renews its membership. The first renewal may have started earlier.
    using database = new DatabaseSync(join(dir, "metadata.db"), { readOnly: true, timeout: 60_000 })
    const expiry = database.prepare("SELECT expires_at_ms FROM agents WHERE name = 'us-east-1-1'")
    const expiries = new Set<unknown>()
    await until(
      "the agent has renewed its membership twice",
      () => expiries.add(expiry.get()!["expires_at_ms"]).size > 2
    )
    assert.strictEqual(playground.pidOf(0), running)
    assert.isTrue(isAlive(running))
    assert.notMatch(meridian.output().stderr, /agent\.name_taken_over|was killed|exited with code/)
    await produce(kafka, "still here")
    assert.deepStrictEqual(await consumed(kafka, 1), ["still here"])
  })

  it("with --no-restart a dead agent stays dead and the other regions go on; killed alone, it takes them with it", async () => {
    const playground = await start(temporaryDirectory(), "--no-restart")
    const { meridian, kafka } = playground
    process.kill(playground.pidOf(0)!, "SIGKILL")
    await until("said", () => /agent us-east-1-1 was killed \(SIGKILL\); it stays down/.test(meridian.output().stderr))
    assert.isUndefined(playground.pidOf(0))
    assert.strictEqual(await Effect.runPromise(checkPort(HOST, kafka)), "free")
    await produce(kafka + 100, "still here")
    assert.deepStrictEqual(await consumed(kafka + 200, 1), ["still here"])
    const others = [1, 2].map((region) => playground.pidOf(region)!)
    process.kill(playground.supervisorPid(), "SIGKILL")
    await until("agents ended", () => !others.some(isAlive))
  })

  it("makes what an edited topology names; its regions name their own agents, and see each other's records", async () => {
    const dir = temporaryDirectory()
    const text = topologyText()
      .replaceAll("us-east-1", "home")
      .replace("buckets/home", "elsewhere/home")
      .replace("sqlite:metadata.db", "sqlite:database/metadata.db")
    writeFileSync(join(dir, "topology.yaml"), text)
    const { kafka, http, meridian } = await start(dir, "--agents-per-region", "2")
    assert.match(meridian.output().stdout, new RegExp(`^  home .* Kafka ${HOST}:${kafka}\\b`, "m"))
    await produce(kafka, "one", "two")
    for (const port of portsOf(kafka)) {
      await until(`both agents at ${port}`, async () => {
        const told = await brokersAt(port)
        // Besides, two of each other region, for when this one is lost.
        return told.length === 6 && [port, port + 1].every((own) => told.includes(`${HOST}:${own}`))
      })
      assert.deepStrictEqual(await consumed(port + 1, 2), ["one", "two"])
    }
    for (const port of portsOf(http)) {
      for (const path of ["/live", "/ready", "/metrics"]) assert.strictEqual(await httpStatus(port, path), 200, path)
    }
    assert.isTrue(existsSync(join(dir, "database/metadata.db")))
    assert.isNotEmpty(readdirSync(join(dir, "elsewhere/home")))
    assert.strictEqual(readFileSync(join(dir, "topology.yaml"), "utf8"), text)
  })

  it("stops cleanly on Ctrl-C, however often one keypress is delivered, and has its data after the next start, also after kill -9", async () => {
    const dir = temporaryDirectory()
    const first = await start(dir, "--log-format", "json")
    await produce(first.kafka, "kept")
    const pids = [first.supervisorPid(), ...PLAYGROUND_REGIONS.map((_, region) => first.pidOf(region)!)]
    process.kill(first.supervisorPid(), "SIGINT")
    assert.strictEqual(await first.stop("SIGINT"), 0)
    assert.deepStrictEqual(pids.filter(isAlive), [], "no process is left")
    assert.isTrue(await areFree([...portsOf(first.kafka), ...portsOf(first.http)]), "no port is left")
    assert.deepStrictEqual(readdirSync(join(dir, "agents")), [], "no pid file is left")
    assert.isFalse(existsSync(join(dir, "playground.lock")), "no lock is left")
    assertJsonLog(first.meridian.output().stderr)
    const second = await start(dir)
    assert.deepStrictEqual(await consume(second.kafka + 200), ["kept"])
    await produce(second.kafka, "acknowledged")
    const agents = PLAYGROUND_REGIONS.map((_, region) => second.pidOf(region)!)
    for (const pid of [second.supervisorPid(), ...agents]) process.kill(pid, "SIGKILL")
    await second.meridian.ended
    const third = await start(dir)
    assert.deepStrictEqual(await consume(third.kafka + 100), ["kept", "acknowledged"])
    assert.strictEqual(await third.stop("SIGTERM"), 0)
  })

  it("starts without a bucket that is gone, does not make it anew, and takes it back; is not ready while too few work, and says which", async () => {
    const dir = temporaryDirectory()
    const first = await start(dir)
    await produce(first.kafka, "one")
    await first.stop()
    const bucket = join(dir, "buckets", "us-west-2")
    renameSync(bucket, `${bucket}.away`)
    const second = await start(dir)
    const { meridian, kafka, http, stop } = second
    assert.match(meridian.output().stderr, /bucket\.open_failed bucket=us-west-2/)
    assert.isFalse(existsSync(bucket))
    await produce(kafka + 100, "two")
    assert.deepStrictEqual(await consumed(kafka + 200, 2), ["one", "two"])
    for (const port of portsOf(http)) assert.strictEqual(await httpStatus(port, "/ready"), 200)
    renameSync(`${bucket}.away`, bucket)
    await until("opened again", () => /bucket.opened bucket=us-west-2/.test(meridian.output().stderr))
    for (const region of ["us-west-2", "eu-west-1"]) renameSync(join(dir, "buckets", region), join(dir, region))
    const text = await until("503", async () => {
      // Writes are what notices.
      await produce(kafka, "x").catch(() => {})
      const response = await fetch(`http://${HOST}:${http}/ready`)
      return response.status === 503 && (await response.text())
    })
    assert.include(text, "us-west-2")
    for (const region of ["us-west-2", "eu-west-1"]) renameSync(join(dir, region), join(dir, "buckets", region))
    await until("ready again", async () => (await httpStatus(http, "/ready")) === 200)
    assert.strictEqual(await stop(), 0)
  })

  it("started by npm it stops in good order when npm alone is told to, also where nobody reads its output any more", async () => {
    const { dir, meridian, pidOf, stop, supervisorPid } = await startBy(startByNpm, temporaryDirectory())
    const pids = [supervisorPid(), ...PLAYGROUND_REGIONS.map((_, region) => pidOf(region)!)]
    meridian.child.stdout?.destroy()
    meridian.child.stderr?.destroy()
    assert.strictEqual(await stop("SIGTERM"), 0)
    assert.deepStrictEqual(pids.filter(isAlive), [], "npm ends last")
    assert.deepStrictEqual(readdirSync(join(dir, "agents")), [], "no pid file is left")
    assert.isFalse(existsSync(join(dir, "playground.lock")), "no lock is left")
  })

  it("acknowledges nothing once its database was removed, begins no other, and goes on with the one restored", async () => {
    const dir = temporaryDirectory()
    const first = await start(dir)
    const { meridian, kafka, http } = first
    await produce(kafka, "kept")
    const database = readdirSync(dir).filter((name) => name.startsWith("metadata.db"))
    const backup = join(dir, "backup")
    mkdirSync(backup)
    for (const name of database) {
      cpSync(join(dir, name), join(backup, name))
      rmSync(join(dir, name))
    }
    const refused = await Promise.all(
      portsOf(kafka).map((port) =>
        produce(port, "lost").then(
          () => false,
          () => true
        )
      )
    )
    assert.deepStrictEqual(refused, [true, true, true], "no agent acknowledges")
    for (const port of portsOf(http)) {
      await until("503", async () => (await httpStatus(port, "/ready")) === 503)
    }
    for (const region of PLAYGROUND_REGIONS) {
      const lost = new RegExp(`${region}-1 .* error .*database\\.file_lost`, "g")
      const told = await until(`${region} says it`, () => meridian.output().stderr.match(lost) ?? false)
      assert.lengthOf(told, 1, `${region} says it once`)
    }
    process.kill(first.pidOf(1)!, "SIGKILL")
    await until("refused", () =>
      /us-west-2-1 exited with code 2: .*metadata\.db does not exist, but these buckets hold the archive/.test(
        meridian.output().stderr
      )
    )
    assert.strictEqual(await first.stop(), 0)
    const base = await freeBase()
    const flags = ["--port-base", String(base), "--http-port-base", String(base + 25)]
    const { exitCode, stderr } = await startMeridian("playground", "--dir", dir, ...flags).ended
    assert.strictEqual(exitCode, 2)
    assert.match(
      stderr,
      /^meridian: .*does not exist, but .*: us-east-1, us-west-2, eu-west-1; run `meridian metadata rebuild --config FILE`/m
    )
    assert.isFalse(existsSync(join(dir, "metadata.db")))
    for (const name of database) if (!name.endsWith("-shm")) cpSync(join(backup, name), join(dir, name))
    const second = await start(dir)
    assert.deepStrictEqual(await consume(second.kafka + 200), ["kept"])
  })

  it("is not ready on emptied buckets while its log refers to segments, says why, and goes on with the buckets restored", async () => {
    const dir = temporaryDirectory()
    const first = await start(dir)
    await produce(first.kafka, "kept")
    assert.strictEqual(await first.stop(), 0)
    const buckets = PLAYGROUND_REGIONS.map((region) => join(dir, "buckets", region))
    for (const bucket of buckets) {
      renameSync(bucket, `${bucket}.away`)
      mkdirSync(bucket)
    }
    const base = await freeBase()
    const flags = ["--port-base", String(base), "--http-port-base", String(base + 25)]
    const meridian = startMeridian("playground", "--dir", dir, ...flags)
    onTestFinished(() => void meridian.child.kill("SIGKILL"))
    const text = await until("503", async () => {
      const response = await fetch(`http://${HOST}:${base + 25}/ready`).catch(() => undefined)
      const body = await response?.text()
      return response?.status === 503 && body?.includes("is refused") === true && body
    })
    assert.include(text, "bucket us-east-1 is refused: it is empty")
    assert.notMatch(meridian.output().stdout, /^ready in/m)
    meridian.child.kill("SIGINT")
    await meridian.ended
    for (const bucket of buckets) {
      rmSync(bucket, { recursive: true })
      renameSync(`${bucket}.away`, bucket)
    }
    const second = await start(dir)
    assert.deepStrictEqual(await consume(second.kafka + 200), ["kept"])
  })
})
