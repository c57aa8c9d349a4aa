/**
 * Goal: `meridian drill --client-id` tells an application that fails over from one that does not, affects no other, loses
 * no record, needs permission, and ends by itself.
 * Method: the real command, a playground and three kafkajs producers. Only one has the timeouts of docs/clients.md.
 */
import net from "node:net"
import { Kafka, type KafkaConfig, logLevel } from "kafkajs"
import { assert, it } from "vitest"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { aclOf } from "../../samples/acls.ts"
import { until } from "../../support/until.ts"
import { runMeridian, startBundle } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { recordsOf } from "../connected-clients.ts"
import { KafkaClient } from "../kafka-client.ts"
import { HOST, start } from "../started-playground.ts"

/** The offset of us-west-2's guest listener for us-east-1. */
const GUEST_PORT_OFFSET = 116
const API_VERSIONS = Buffer.from("0000000a00120002ffffffffffff", "hex")

/** The sockets of docs/clients.md. The probe carries the client id, so that the drill applies to it. */
const socketsWithTimeout =
  (clientId: string): KafkaConfig["socketFactory"] =>
  ({ host, port, onConnect }) => {
    const socket = net.connect({ host, port, timeout: 1_500 })
    const probe = Buffer.concat([API_VERSIONS, Buffer.from(clientId)])
    probe.writeInt32BE(probe.length - 4)
    probe.writeInt16BE(clientId.length, API_VERSIONS.length - 2)
    socket.end = (() =>
      socket
        .removeAllListeners()
        .on("error", () => {})
        .destroy()) as never
    socket.on("end", () => socket.bytesRead === 0 && socket.emit("error", new Error("closed without a response")))
    socket.write(probe)
    return socket.once("data", onConnect)
  }

/** Writes numbered records to the topic `clientId`, and repeats each one until it is acknowledged. */
const startProducer = async (clientId: string, config: KafkaConfig) => {
  const kafka = new Kafka({ clientId, logLevel: logLevel.NOTHING, retry: { maxRetryTime: 300 }, ...config })
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1, retry: { maxRetryTime: 300 } })
  const seen = { acknowledged: 0, longestPauseMs: 0, isOver: false }
  await producer.connect()
  const writing = (async () => {
    while (!seen.isOver) {
      const startedAtMs = performance.now()
      const messages = [{ value: String(seen.acknowledged), partition: 0 }]
      await producer.send({ topic: clientId, messages }).then(
        () => seen.acknowledged++,
        () => {}
      )
      seen.longestPauseMs = Math.max(seen.longestPauseMs, performance.now() - startedAtMs)
      await new Promise((resolve) => setTimeout(resolve, 100))
    }
  })()
  const continues = (count = seen.acknowledged + 3) => until(`${clientId} writes`, () => seen.acknowledged >= count)
  const stop = async () => {
    seen.isOver = true
    await writing
    await producer.disconnect()
  }
  return { clientId, seen, continues, stop }
}

it("tells an application that fails over from one that does not, and affects no other", async ({ onTestFinished }) => {
  const settings = ["acl.mode=enforce", "super.users=User:admin", "allow.everyone.if.no.acl.found=true"]
  const { kafka, meridian } = await start(temporaryDirectory(), ...settings.flatMap((each) => ["--setting", each]))
  const own = `${HOST}:${kafka}`
  const admin = await KafkaClient.connect(kafka)
  onTestFinished(() => admin.close())
  for (const topic of ["moving", "stuck", "bystander"]) await admin.createTopic(topic)
  const guest = `${HOST}:${kafka + GUEST_PORT_OFFSET}`
  const producers = [
    await startProducer("moving", { brokers: [own, guest], socketFactory: socketsWithTimeout("moving") }),
    await startProducer("stuck", { brokers: [own] }),
    await startProducer("bystander", { brokers: [own] })
  ] as const
  const [moving, stuck, bystander] = producers
  onTestFinished(() => producers.forEach(({ seen }) => (seen.isOver = true)))
  await Promise.all(producers.map(({ continues }) => continues(10)))
  const flagsFor = (clientId: string) => [
    "drill",
    "--bootstrap-server",
    own,
    "--kill-region",
    "us-east-1",
    "--client-id",
    clientId
  ]
  const drill = (clientId: string, ...flags: ReadonlyArray<string>) => runMeridian(...flagsFor(clientId), ...flags)

  const passed = await drill("mov*", "--for", "10s", "--allow", "--json")
  assert.strictEqual(passed.exitCode, 0, passed.stderr + passed.stdout)
  const { clients, pauseMs } = JSON.parse(passed.stdout)
  assert.lengthOf(clients, 1)
  assert.deepInclude(clients[0], { clientId: "moving", library: "kafkajs", activity: "produce", result: "moved" })
  assert.oneOf(clients[0].movedTo, ["us-west-2", "eu-west-1"])
  assert.isAbove(pauseMs, 1_500)

  const failed = await drill("stuck", "--for", "10s", "--allow")
  assert.strictEqual(failed.exitCode, 1)
  assert.match(
    failed.stdout,
    /^stuck .* produce +did not move[^]*kafkajs \(guessed\): set a socketFactory[^]*bootstrap.servers/m
  )
  await stuck.continues()

  // The lease ends a drill whose command is killed. Until then, the region serves the others, and no second drill starts.
  const killed = startBundle(...flagsFor("stuck"), "--for", "15m", "--allow")
  onTestFinished(() => void killed.child.kill("SIGKILL"))
  await until("the drill runs", () => killed.output().stdout.includes("is unreachable"))
  const second = await drill("bystander", "--allow")
  assert.deepInclude(second, { exitCode: 1, stderr: "meridian: the drill cannot start: another drill is running\n" })
  await until("the status shows the drill", async () => {
    const { stdout } = await runMeridian("status", "--json", ...flagsFor("stuck").slice(1, 3))
    return JSON.parse(stdout).events.shown[0].text === "a drill of us-east-1 started for one application"
  })
  const before = stuck.seen.acknowledged
  await bystander.continues()
  assert.strictEqual(stuck.seen.acknowledged, before)
  killed.child.kill("SIGKILL")
  await until("the lease expires", () => /audit.drill_ended.*hasLapsed=true/.test(meridian.output().stderr))
  await Promise.all([stuck.continues(), moving.continues()])

  for (const { clientId, seen, stop } of producers) {
    await stop()
    const values = recordsOf((await admin.fetch(clientId)).records).map(({ value }) => Number(value))
    assert.deepStrictEqual(values, [...Array(seen.acknowledged).keys()], `${clientId} has each record once`)
  }
  assert.isBelow(bystander.seen.longestPauseMs, stuck.seen.longestPauseMs / 2)
  assert.notInclude(meridian.output().stderr, "internal_error")
  assert.match((await drill("nobody", "--allow")).stderr, /no connected client of us-east-1 is selected/)

  const direct = await admin.request(ClusterCommand, 0, { command: "drill", arguments: '{"action":"own"}' })
  assert.strictEqual(direct.errorMessage, "only an agent may send this request")
  const acl = encodeAcl(aclOf("Allow ANONYMOUS Describe Cluster kafka-cluster"))
  await admin.request(CreateAcls, 3, { creations: [{ ...acl, resourcePatternType: acl.patternType }] })
  assert.strictEqual((await drill("test", "--dry-run")).exitCode, 0)
  const denied = await drill("test", "--allow")
  assert.strictEqual(denied.exitCode, 2)
  assert.include(denied.stderr, "needs the operation Alter on the cluster")
  assert.notMatch(meridian.output().stderr, /drill_started.*clientId=test/)
})
