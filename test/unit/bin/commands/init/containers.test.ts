/**
 * Goal: the targets for containers refuse what they cannot run, and an update restarts only what has changed.
 * Method: the command runs in this process, and deploy.sh runs with shell functions in place of Docker and SSH.
 * test/system/packaging gives the same files to Compose and Helm, and runs them.
 */
import { execFile, spawnSync } from "node:child_process"
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { assert, expect, it } from "vitest"
import { parse } from "yaml"
import { version } from "../../../../../bin/version.ts"
import { repository } from "../../../../support/repository.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"
import { newDeployment, THREE_REGIONS } from "./run-init.ts"
import { startStandInAgent } from "./stand-in-agent.ts"

const image = "registry.example.com/meridian"
const COMPOSE = { ...THREE_REGIONS, target: "compose", image } as const
const LOCAL = { target: "compose-local", image } as const
const HELM = { ...COMPOSE, target: "helm", databaseUrl: "postgres://meridian@database/meridian" } as const
const DIGEST = `sha256:${"a".repeat(64)}`

it.each([
  [{ ...COMPOSE, image: undefined }, "needs --image"],
  [{ ...COMPOSE, image: "https://registry.example.com/meridian" }, "write REGISTRY/NAME"],
  [{ ...LOCAL, ...THREE_REGIONS }, "has its own regions"],
  [{ ...LOCAL, databaseUrl: HELM.databaseUrl }, "has its own regions"],
  [{ ...COMPOSE, postgresVersion: 18 }, "applies only to the database that --target systemd installs"],
  [{ ...HELM, databaseUrl: undefined }, "the chart runs no database"],
  [{ ...HELM, machines: [...HELM.machines, "east=10.1.0.6"] }, "one --machine REGION=ADDRESS for each region"]
])("refuses %j", async (flags, message) => {
  const { dir, init } = newDeployment()
  await expect(init(flags)).rejects.toThrow(message)
  assert.isFalse(existsSync(dir))
})

it("a cluster for one machine keeps its files, and neither grows nor changes its target", async () => {
  const { init, files } = newDeployment()
  await init(LOCAL)
  const before = files("compose*/**")
  await init({})
  await expect(init({ target: "compose" })).rejects.toThrow("is a deployment for compose-local")
  await expect(init({ ...LOCAL, machines: ["us-east-1=10.1.0.6"] })).rejects.toThrow("has its own regions")
  assert.deepEqual(files("compose*/**"), before)
})

it.each([
  ["localhost:5000/meridian", `localhost:5000/meridian:${version}`],
  ["meridian:1", "meridian:1"],
  [`${image}:1@${DIGEST}`, `${image}@${DIGEST}`]
])("the image %s is %s", async (written, expected) => {
  const { init, read } = newDeployment()
  await init({ ...COMPOSE, image: written })
  assert.strictEqual(parse(read("compose/machines/10.1.0.5/compose.yaml")).services.agent.image, expected)
})

it("each Service of the chart has its DNS name for both old and current versions of ExternalDNS", async () => {
  const { init, read } = newDeployment()
  await init(HELM)
  assert.include(parse(read("helm/regions/east.yaml")).service.annotations, {
    "external-dns.kubernetes.io/hostname": "10.1.0.5",
    "external-dns.alpha.kubernetes.io/hostname": "10.1.0.5"
  })
})

it("a changed setting recreates neither an agent nor a database node", async () => {
  const { init, read } = newDeployment()
  const readServices = () => parse(read("compose/machines/10.1.0.5/compose.yaml")).services
  await init(COMPOSE)
  const before = readServices()
  await init({ settings: ["num.partitions=12"] })
  const after = readServices()
  assert.deepEqual([after.agent, after.database], [before.agent, before.database])
  assert.notDeepEqual(after.files.labels, before.files.labels)
})

it("a database machine gets the kernel settings of the nodes' own units", () => {
  const stepsIn = (path: string): Array<string> =>
    readFileSync(join(repository, "terraform", path), "utf8").match(/(modprobe|sysctl) .*/g)!
  assert.sameMembers(
    stepsIn("compose/meridian-kernel.service"),
    ["patroni", "failover"].flatMap((name) => stepsIn(`modules/postgres-config/node/meridian-${name}.service`))
  )
})

it("a moved database node recreates the other agents, which could not reload without a primary", async () => {
  const { init, read } = newDeployment()
  const readAgent = () => parse(read("compose/machines/10.2.0.5/compose.yaml")).services.agent
  await init(COMPOSE)
  const before = readAgent()
  await init({ removed: ["10.1.0.5"], machines: ["east=10.1.0.9"] })
  assert.notDeepEqual(readAgent(), before)
})

it("postgres can read the scripts in the database's image, whatever the user's umask is", async () => {
  const { dir, init, read } = newDeployment()
  await init(LOCAL)
  const folder = join(dir, "compose-local/database")
  const lastSteps =
    read("compose-local/database/Dockerfile")
      .split("COPY . ")[1]!
      .match(/(?<=^RUN ).*/gm) ?? []
  const script = ["chmod go= *", ...lastSteps].join(" && ").replaceAll("/opt/meridian", ".")
  spawnSync("sh", ["-c", script], { cwd: folder })
  const modeOf = (name: string): number => statSync(join(folder, name)).mode & 0o777
  assert.deepEqual([modeOf("node.py"), modeOf("create_database.sh")], [0o644, 0o755])
})

/** `responses` are the branches of a `case` over the arguments of `docker`. By default, every node is healthy, and has changed. */
const deploy = (dir: string, responses = "", ...addresses: Array<string>) => {
  const standIns = `exec 3>&1 >&2
    docker() { echo "$(printenv BUILDX_NO_DEFAULT_ATTESTATIONS) $*" >&3; case "$*" in ${responses} *Health*) echo healthy ;; *--hash*) echo database new ;; esac; }
    now=0; date() { echo $now; }; sleep() { now=$((now + 300)); }
    ssh() { echo "ssh://$1 kernel" >&3; }
    . "$0"`
  const args = ["-c", standIns, join(dir, "compose/deploy.sh"), ...addresses]
  const { status, stdout, stderr } = spawnSync("sh", args, { encoding: "utf8" })
  const steps = Array.from(
    stdout.matchAll(/ssh:\/\/(\S+)(?: |.* up .* )(kernel|--no-recreate|agent|database)$/gm),
    (match) => `${match[1]} ${match[2]}`
  )
  return { status, steps, stdout, stderr }
}

const NODES = ["10.1.0.5", "10.2.0.5", "10.3.0.5"]
const starts = (nodes: Array<string>) => nodes.flatMap((node) => [`${node} kernel`, `${node} --no-recreate`])
const updates = (service: string, addresses: Array<string>) => addresses.map((address) => `${address} ${service}`)

it("deploy.sh starts what is missing, and then updates each agent, and then each database node", async () => {
  const { dir, init } = newDeployment()
  await init({ ...COMPOSE, machines: [...COMPOSE.machines, "eu=10.3.0.6"] })
  const started = [...starts(NODES), "10.3.0.6 --no-recreate"]
  const steps = [...started, ...updates("agent", [...NODES, "10.3.0.6"]), ...updates("database", NODES)]
  assert.deepInclude(deploy(dir), { status: 0, steps })
  assert.match(deploy(dir).stdout, /^1 .* --build /m, "an attestation would change the image in every build")

  assert.deepInclude(deploy(dir, "*//10.3.0.6*) return 1 ;;"), { status: 1, steps: [] })
  const unhealthy = deploy(dir, "*//10.2.*agent) return 1 ;;")
  assert.deepInclude(unhealthy, { status: 1, steps: [...started, ...updates("agent", NODES.slice(0, 2))] })

  writeFileSync(join(dir, "compose.override.yaml"), "")
  assert.include(deploy(dir).stdout, "10.1.0.5/compose.yaml --file ../../compose.override.yaml up")
})

it("a second database node can move only after deploy.sh has moved the first", async () => {
  const { dir, init } = newDeployment()
  await init(COMPOSE)
  deploy(dir)
  await init({ removed: ["10.1.0.5"], machines: ["east=10.1.0.9"] })
  const moveSecond = () => init({ removed: ["10.2.0.5"], machines: ["west=10.2.0.9"] })
  deploy(dir, "", "10.3.0.5")
  await expect(moveSecond()).rejects.toThrow("two database nodes")
  deploy(dir)
  await moveSecond()
})

it("deploy.sh restarts no database node while another one is down", async () => {
  const { dir, init } = newDeployment()
  await init(COMPOSE)
  const others = NODES.slice(0, 2)
  const steps = [...starts(others), ...updates("agent", others)]
  const unhealthy = "*//10.3.*Health*) echo unhealthy ;;"
  for (const down of ["*//10.3.*) return 1 ;;", unhealthy])
    assert.deepInclude(deploy(dir, down, ...others), { status: 1, steps })
  assert.include(deploy(dir, unhealthy, "10.3.0.5").steps, "10.3.0.5 database", "the node itself can be repaired")
})

it("deploy.sh succeeds while a database node is down, if the others have not changed", async () => {
  const { dir, init } = newDeployment()
  await init(COMPOSE)
  const withHash = (hash: string) =>
    deploy(dir, `*//10.3.*) return 1 ;; *Labels*) echo a=b,com.docker.compose.config-hash=${hash} ;;`, "10.1.0.5")
  const { status, stdout } = withHash("new")
  assert.strictEqual(status, 0)
  assert.match(stdout, /--no-recreate --wait .* database$/m)
  assert.notMatch(stdout, /up (?!.*--no-recreate).* database$/m)
  assert.strictEqual(withHash("old").status, 1)
})

it("deploy.sh fails with the reason if an agent rejects the topology", async () => {
  const { dir, init } = newDeployment()
  await init(COMPOSE)
  const rejected = deploy(dir, "*//10.2.*finish) echo cannot be used; return 1 ;;")
  assert.deepEqual([rejected.status, existsSync(join(dir, "deployed.json"))], [1, false])
  assert.match(rejected.stderr, /deploy.sh: .*10.2.0.5.*cannot be used/)
  assert.strictEqual(deploy(dir, "*finish) [ $now != 0 ] ;;").status, 0, "an agent may need some time")
})

it("a machine deletes unused secrets only when its agent uses the new topology", async () => {
  const { init, read } = newDeployment()
  await init(COMPOSE)
  const { services, configs } = parse(read("compose/machines/10.1.0.5/compose.yaml"))
  const volume = temporaryDirectory()
  for (const name of services.files.command) writeFileSync(join(volume, name), configs[`files-${name}`].content)
  writeFileSync(join(volume, "old"), "key")
  const topologyText = configs["files-topology.yaml"].content.split("$$").join("$")
  const { agent, redirect } = await startStandInAgent(topologyText, read("secrets/http-token"))
  const { entrypoint, command } = JSON.parse(JSON.stringify(services.finish).replaceAll("/var/lib/meridian", volume))
  const finish = () => promisify(execFile)(process.execPath, [...entrypoint.slice(1).map(redirect), ...command])

  const { topology } = agent
  Object.assign(agent, { topology: "earlier", degraded: ["cannot be used"] })
  await expect(finish()).rejects.toMatchObject({ stdout: "cannot be used\n" })
  assert.include(readdirSync(volume), "old")
  agent.topology = topology
  await finish()
  assert.sameMembers(readdirSync(volume), services.files.command)
})

it("deploy.sh changes nothing while a node waits for a replaced machine to create the database", async () => {
  const { dir, init, read } = newDeployment()
  await init(COMPOSE)
  const container = temporaryDirectory()
  const { configs } = parse(read("compose/machines/10.1.0.5/compose.yaml"))
  const files = {
    "node.json": configs["database-node.json"].content,
    "node.py": read("compose/machines/10.1.0.5/database/node.py")
  }
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(container, name), text.replaceAll(/\/(etc|var\/lib)\/meridian/g, container))
  const inContainer = `*//10.1.*exec*) (cd ${container}; while [ "$1" != database ]; do shift; done; shift; "$@") ;;`
  assert.strictEqual(deploy(dir, inContainer).status, 0)
  await init({ removed: ["10.3.0.5"], machines: ["eu=10.3.0.9"] })
  const refused = deploy(dir, inContainer)
  assert.deepInclude(refused, { status: 1, steps: [] })
  assert.match(refused.stderr, /10.1.0.5 .* 10.3.0.5/)
  mkdirSync(join(container, "etcd/member"), { recursive: true })
  assert.strictEqual(deploy(dir, inContainer).status, 0)
})

it.each([THREE_REGIONS, COMPOSE, LOCAL, HELM])(
  "refuses a JWKS file, which the agents would lack: %#",
  async (flags) => {
    const settings = ["sasl.oauthbearer.jwks.endpoint.url=file:/etc/keys.json"]
    const { init } = newDeployment()
    await expect(init({ ...flags, settings })).rejects.toThrow("file:/etc/keys.json would not reach the machines")
  }
)
