/**
 * Writes the data again: `node test/goldens/stepwise/write.ts`.
 *
 * Each release up to 0.4.0 in turn opens the data of format 1, raises the level, and gets a batch from a new idempotent
 * producer. libfaketime continues the last day of that data, so no producer expires.
 */
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { ENVIRONMENT, NODE_FLAGS } from "../../../bin/launcher/process-settings.mjs"
import { readContents } from "../../integration/cluster-contents.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { sendBatch, type StoredProducer, unpackReleasedData } from "../../integration/upgrade/released-data.ts"
import { start, stop } from "../../peers/child-process.ts"
import * as Released from "../../peers/released-meridian.ts"
import { until } from "../../support/until.ts"
import { freePorts } from "../../system/harness.ts"
import { pack } from "../format-1/archive.ts"

const START_MS = Date.UTC(2025, 5, 3, 12, 5)
const DEADLINE_MS = 120_000
const COMMITS = [Released.RELEASED_COMMIT, Released.FORMAT_4_COMMIT, Released.FORMAT_5_COMMIT, Released.FORMAT_6_COMMIT]

const bundles: Array<string> = []
for (const commit of COMMITS) bundles.push(await Released.releasedMeridian({}, commit))
const env = {
  ...ENVIRONMENT,
  LD_PRELOAD: "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
  FAKETIME: String(Math.round((START_MS - Date.now()) / 1_000)),
  FAKETIME_DONT_FAKE_MONOTONIC: "1"
}
const work = mkdtempSync(join(tmpdir(), "meridian-stepwise-"))
const dir = mkdtempSync(join(work, "playground-"))
let expected = await unpackReleasedData("sqlite", dir)
const producers: Array<StoredProducer> = []

for (const [step, bundle] of bundles.entries()) {
  const [port, httpPort, logFile] = [await freePorts(), await freePorts(), join(work, `${step}.log`)]
  const flags = ["--dir", dir, "--port-base", String(port), "--http-port-base", String(httpPort)]
  let output = ""
  const onStdout = (text: string): void => void (output += text)
  const running = start(process.execPath, [...NODE_FLAGS, bundle, "playground", ...flags], { logFile, env, onStdout })
  try {
    await until(`the playground is ready (see ${logFile})`, DEADLINE_MS, () => output.includes("ready in"))
    const isRaised = (): boolean => /format level (is|was) raised/.test(output + readFileSync(logFile, "utf8"))
    if (step > 0) await until(`the level is raised (see ${logFile})`, DEADLINE_MS, isRaised)
    const client = await KafkaClient.connect(port)
    const request = { transactionalId: null, transactionTimeoutMs: 60_000 }
    const { producerId } = await client.request(InitProducerId, 1, request)
    producers.push({ producerId, offset: await sendBatch(client, producerId, 0, START_MS) })
    expected = { ...expected, writtenBy: COMMITS[step]!, contents: await readContents(client) }
    client.close()
  } finally {
    await stop(running)
  }
  if (step === 0) appendFileSync(join(dir, "topology.yaml"), "  format.upgrade.delay.ms: 1000\n")
}
await pack(dir, join(import.meta.dirname, "sqlite.tar.zst"))
writeFileSync(join(import.meta.dirname, "sqlite.json"), `${JSON.stringify({ ...expected, producers })}\n`)
rmSync(work, { recursive: true })
process.exit()
