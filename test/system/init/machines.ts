/**
 * Runs the commands that `meridian init` has printed against three simulated machines. Under load, it upgrades Patroni,
 * kills the home region, and replaces its machine. init.ts runs this program in a network of its own, with a folder as its
 * argument.
 *
 * The scripts and units run unchanged. ssh, apt and systemd are stand-ins (test/peers/postgres/machine).
 */
import { strict as assert } from "node:assert"
import { mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs"
import { machine as cpu } from "node:os"
import { dirname, join } from "node:path"
import { installProgram, javaArguments } from "../../peers/apache-kafka/installation.ts"
import { type Host, run } from "../../peers/child-process.ts"
import { kcatConsume } from "../../peers/kcat.ts"
import { type Minio, startMinio } from "../../peers/object-stores/minio.ts"
import { Machine } from "../../peers/postgres/machine/machine.ts"
import { installPatroniPackages, OLD_PATRONI, PINNED_PATRONI } from "../../peers/postgres/patroni.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { repository } from "../../support/repository.ts"
import { checkTokenPort } from "../../support/token-port.ts"
import { until } from "../../support/until.ts"
import { createNetwork, hostOf, listProcesses, type Region, REGIONS, signalRegion } from "../outages/network.ts"
import { longestPauseMs, NumberedProducer, numberedFault } from "../workload/numbered-records.ts"
import { BUCKET, bucketHostOf, deploymentIn, meridian } from "./operator.ts"

const dir = process.argv[2]!
const deployment = deploymentIn(dir)
const say = console.log
const STEP_MS = 300_000
const PARTITIONS = 6
const RECORDS_PER_SECOND = 500
const JOURNAL = "/var/journal.log"

const { next, profile, bootstrapServers } = JSON.parse(readFileSync(join(dir, "init.json"), "utf8"))
const serversOf = (name: Region): string => bootstrapServers.find(({ region }) => region === name).servers
const secret = (name: string): string => readFileSync(join(deployment, "secrets", name), "utf8")
const asAdmin = (...args: string[]) => meridian(dir, args, { MERIDIAN_PROFILE: profile })
const packages = await installPatroniPackages()
const machines = new Map<Region, Machine>()

await createNetwork()
installCommands()
await Promise.all(REGIONS.map(startBucket))
for (const region of REGIONS) await launch(hostOf(region))
await deployFirst()
await checkMachines()

const producers = await Promise.all((["home", "eu"] as const).map(startProducer))
await untilFlowing()
await upgradePatroni()
await killHome()
await replaceHome()
await verifyRecords()
process.exit(0)

/** `ssh HOST SCRIPT` runs the file with the host's name, which `launch` writes. */
function installCommands(): void {
  mkdirSync(join(dir, "bin"))
  symlinkSync(join(repository, "bin/meridian.mjs"), join(dir, "bin/meridian"))
  const ssh = '#!/bin/sh\nshift $(($# - 2))\nexec "$(dirname "$0")/$1" "$2"\n'
  writeFileSync(join(dir, "bin/ssh"), ssh, { mode: 0o755 })
}

async function type(...commands: string[]): Promise<string> {
  const env = { PATH: `${join(dir, "bin")}:${dirname(process.execPath)}:${process.env["PATH"]}` }
  const script = `{\n${commands.join("\n")}\n} 2>&1 | tee -a terminal.log`
  const { stdout } = await run("bash", ["-e", "-o", "pipefail", "-c", script], {
    cwd: dir,
    env,
    deadlineMs: 2 * STEP_MS
  })
  return stdout.toString()
}

async function startBucket(region: Region): Promise<Minio> {
  const host = bucketHostOf(region)
  const identity = { ...TEST_AUTHORITY.sign("minio", `IP:${host.address}`), ca: TEST_AUTHORITY.certificate.cert }
  return await startMinio(join(dir, `bucket-${region}`), identity, machines.has(region) ? [] : [BUCKET], host)
}

/** Starts a machine with an empty disk, whose trust store has the CA of the S3 servers. */
async function launch(host: Host): Promise<void> {
  const machine = new Machine({ host, dir, packages })
  machines.set(host.network as Region, machine)
  await machine.launch(`mkdir -p /etc/ssl/certs && echo '${TEST_AUTHORITY.certificate.cert}' > /etc/ssl/certs/test.pem`)
  await until(`${host.address} has booted`, () => machine.read("/etc/ssl/certs/test.pem") !== undefined)
  const login = machine.commandLine(["env", `JOURNAL=${JOURNAL}`, "sh", "-c"]).join(" ")
  writeFileSync(join(dir, "bin", host.address), `#!/bin/sh\nexec ${login} "$1"\n`, { mode: 0o755 })
}

function pinPatroni(requirements: string): void {
  for (const region of REGIONS) {
    const folder = join(deployment, "systemd/machines", hostOf(region).address)
    writeFileSync(join(folder, "database/opt/meridian/requirements.txt"), requirements)
  }
}

async function deployFirst(): Promise<void> {
  pinPatroni(OLD_PATRONI)
  const startedAtMs = Date.now()
  assert.match(await type(...next), /Every machine is ready.*\bmeridian\b/s)
  say(`the ${next.length} printed commands took ${Math.round((Date.now() - startedAtMs) / 1000)} s`)
  await untilStatus(/\bdegraded\b[^]*runs Patroni 4\.0\.7/)
  assert.doesNotMatch(await type(next[0]), /starting|installing/, "a second deployment changes nothing")
}

async function untilHealthy(): Promise<void> {
  await untilStatus(/^.*\bhealthy\b/)
}

async function untilStatus(pattern: RegExp): Promise<void> {
  await until(`the status matches ${pattern}, and the cluster would survive any region`, STEP_MS, async () => {
    await machines.get("west")!.runService("meridian-settings.service")
    const status = await type(`MERIDIAN_PROFILE=${profile} meridian status || true`)
    return pattern.test(status) && !/may stop/.test(status)
  })
}

async function checkMachines(): Promise<void> {
  const [machine, { address }] = [machines.get("west")!, hostOf("west")]
  const shell = (script: string) => machine.run(["sh", "-c", `${script} 2>&1`])
  assert.equal(await shell("systemd-analyze verify /etc/systemd/system/*.timer /etc/systemd/system/*.service"), "")
  const readable = (user: string) =>
    shell(
      `setpriv --reuid=${user} --regid=${user} --clear-groups find /etc/meridian -path '*/secrets/*' -readable 2>&- | xargs dirname | uniq`
    )
  assert.equal(await readable("meridian"), "/etc/meridian/agent/secrets\n")
  assert.equal(await readable("postgres"), "/etc/meridian/secrets\n")
  await checkTokenPort(`${address}:8080`, secret("http-token"), secret("ca.crt"))
  await assert.rejects(meridian(dir, ["status", `--bootstrap-server=${address}:9092`]))
  say("systemd-analyze accepts the units, each service can read only its own secrets, and clients need credentials")
}

/** The producer has the generated client file, and the bootstrap servers that were printed for its region. */
async function startProducer(region: Region): Promise<{ region: Region; producer: NumberedProducer }> {
  await asAdmin("topic", "create", region, `--partitions=${PARTITIONS}`)
  const settings = readFileSync(profile, "utf8").match(/^(?!#|bootstrap\.servers).+/gm)!
  const java = [...javaArguments(await installProgram("NumberedProducer"), 256), "NumberedProducer"]
  const load = [serversOf(region), region, PARTITIONS, 0, RECORDS_PER_SECOND].map(String)
  const command = { program: "java", args: [...java, ...load, ...settings, "linger.ms=50"] }
  return { region, producer: new NumberedProducer(command, join(dir, `producer-${region}.log`)) }
}

async function untilFlowing(): Promise<void> {
  await Promise.all(producers.map(({ producer }) => producer.acknowledgesMore(10 * RECORDS_PER_SECOND, STEP_MS)))
}

function sayPauses(event: string, fromMs: number): void {
  const pauses = producers.map(
    ({ region, producer }) => `${longestPauseMs(producer.acknowledged, fromMs)} ms in ${region}`
  )
  say(`${event}: the longest pause was ${pauses.join(", and ")}`)
}

async function upgradePatroni(): Promise<void> {
  const startedAtMs = Date.now()
  pinPatroni(PINNED_PATRONI)
  assert.deepEqual((await type(next[0])).match(/(?<=restarting the )\w+/g), ["database", "database", "database"])
  await untilHealthy()
  await untilFlowing()
  sayPauses("Patroni was upgraded node by node", startedAtMs)
  const patronictl = ["patronictl", "-c", "/etc/meridian/patroni"]
  await until("the home region has the primary again", STEP_MS, async () => {
    const home = machines.get("home")!
    if (/ home .* Leader .* running /.test(await home.run([...patronictl, "list"]))) return true
    await home.run([...patronictl, "switchover", "--candidate=home", "--force"]).catch(say)
    return false
  })
  await untilHealthy()
}

async function killHome(): Promise<void> {
  const psql = ["/opt/meridian/postgresql/psql", "-At", "-h", "/var/lib/meridian", "-c", "SELECT pg_is_in_recovery()"]
  const asPostgres = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
  assert.equal(await machines.get("home")!.run([...asPostgres, ...psql]), "f\n", "the home region has the primary")
  const killedAtMs = Date.now()
  await signalRegion("home", "SIGKILL")
  await until("the home region has no process", async () => (await listProcesses("home")).length === 0)
  await untilFlowing()
  sayPauses("the agent, the primary, the etcd member and the S3 server of the home region were killed", killedAtMs)
}

async function replaceHome(): Promise<void> {
  const [lost, replacement] = [hostOf("home"), hostOf("home", 1)]
  await startBucket("home")
  await launch(replacement)
  // The command empties the folder, and this network has no registry to pack the program again.
  const program = `program-${cpu()}.tar.gz`
  renameSync(join(deployment, "systemd", program), join(dir, program))
  await type(`meridian init --remove ${lost.address} --machine home=${replacement.address}`)
  renameSync(join(dir, program), join(deployment, "systemd", program))
  const startedAtMs = Date.now()
  await assert.rejects(type(next[0]), "the machine still sends from the lost address")
  assert.match(
    readFileSync(join(dir, "terminal.log"), "utf8"),
    /does not reach .* from .*\n.*remaining machines are unchanged/
  )
  await machines.get("home")!.run(["sh", "-c", `ip route replace $(ip route show default) src ${replacement.address}`])
  const printed = await type(next[0])
  assert.deepEqual(printed.match(/(?<=restarting the )\w+/g), ["agent", "agent", "database", "database"])
  await untilHealthy()
  await untilFlowing()
  sayPauses("a machine with another address has replaced the lost one", startedAtMs)
}

async function verifyRecords(): Promise<void> {
  const settings = [
    "security.protocol=SASL_SSL",
    `ssl.ca.location=${join(deployment, "secrets/ca.crt")}`,
    "sasl.mechanism=SCRAM-SHA-512",
    "sasl.username=admin",
    `sasl.password=${secret("admin-password")}`
  ]
  const sent = await Promise.all(producers.map(({ producer }) => producer.end()))
  for (const [index, { region: topic, producer }] of producers.entries()) {
    assert.deepEqual([producer.failed, producer.acknowledged.length], [[], sent[index]])
    const bootstrap = `${hostOf("home", 1).address}:9092`
    const read = await kcatConsume({ bootstrap, topic, settings, deadlineMs: STEP_MS })
    assert.equal(numberedFault(producer.acknowledged, read), undefined)
    say(`the producer of ${topic}: ${sent[index]} records were acknowledged, and none is lost or duplicated`)
  }
}
