/**
 * The targets `compose`, with one file for each machine, and `compose-local`, with one file for all regions. Both
 * complete the services of terraform/compose/services.yaml.
 *
 * A Compose file contains the topology and the secrets as inline configs. Unlike a mounted file, such a config also
 * reaches a remote engine, and the container's user can read it.
 */
import { hash } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import { Record } from "effect"
import { parse, stringify } from "yaml"
import { DEFAULT_KAFKA_PORT } from "#core/model/host.ts"
import { packageRoot } from "../../version.ts"
import { HEALTH_DEFAULTS } from "../health/probe.ts"
import { containerName, imageOf } from "./containers.ts"
import { type DatabaseNode } from "./database.ts"
import { type Deployment, TOPOLOGY_FILE, tokenFileOf, topologyDigestOf } from "./deployment.ts"
import { clientAddressOf, type Layout, type Machine } from "./layout.ts"
import { NETWORK, S3_SECRETS, s3ServiceOf } from "./one-machine.ts"
import { copy, isUnit, nodeFiles, within, type OutputFile, type Renderer } from "./output-files.ts"
import { SECRETS_FOLDER } from "./secrets.ts"
import { withSecretsIn } from "./topology.ts"

const TEMPLATES = new URL("terraform/compose/", packageRoot)
const DATABASE_IMAGE = new URL("database/", TEMPLATES)
const FINISH_SCRIPT = new URL("terraform/systemd/agent/finish-agent.mjs", packageRoot)
/** The image's working directory. */
const AGENT_FOLDER = "/var/lib/meridian"
const AFTER_FILES = { files: { condition: "service_completed_successfully" } }
/** A watchdog would reset the machine of all three regions. */
const ONE_MACHINE_PATRONI = 'watchdog: { mode: "off" }\npostgresql: { parameters: { shared_buffers: 128MB } }\n'

type Texts = Readonly<Record<string, string>>

const databaseImageFiles = (layout: Layout): ReadonlyArray<OutputFile> => [
  ...readdirSync(DATABASE_IMAGE).map((file) => copy(DATABASE_IMAGE, file)),
  ...nodeFiles(layout).filter((file) => !isUnit(file))
]

/** Compose would replace variables in the text. */
const literal = (text: string): string => text.split("$").join("$$")

class ComposeFile {
  readonly #templates = parse(readFileSync(new URL("services.yaml", TEMPLATES), "utf8")).services
  readonly #deployment: Deployment
  readonly #image: string
  readonly #services: Record<string, object> = {}
  readonly #configs: Record<string, { readonly content: string }> = {}
  readonly #volumes: Record<string, object> = {}

  constructor(deployment: Deployment) {
    this.#deployment = deployment
    const { repository, tag, digest } = imageOf(deployment.layout)
    this.#image = digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`
  }

  /** Adds the service that fills the agents' volume. */
  addAgentFiles(): void {
    const { topologyText, agentSecrets } = this.#deployment
    // The topology is last, because it refers to the secrets.
    const files = { ...agentSecrets, [TOPOLOGY_FILE]: withSecretsIn(AGENT_FOLDER, topologyText) }
    this.#services["files"] = {
      image: this.#image,
      ...this.#templates.files,
      command: Object.keys(files),
      volumes: [this.#mount("files", AGENT_FOLDER)],
      ...this.#withFiles("files", "/files", files)
    }
  }

  addFinish(): void {
    const { topology, topologyText, agentSecrets } = this.#deployment
    this.#services["finish"] = {
      image: this.#image,
      ...this.#templates.finish,
      entrypoint: ["node", "--input-type=module", "--eval", literal(readFileSync(FINISH_SCRIPT, "utf8"))],
      command: [
        topologyDigestOf(withSecretsIn(AGENT_FOLDER, topologyText)),
        withSecretsIn(AGENT_FOLDER, tokenFileOf(topology)),
        AGENT_FOLDER,
        [TOPOLOGY_FILE, ...Object.keys(agentSecrets)].join(" ")
      ],
      volumes: [`files:${AGENT_FOLDER}`]
    }
  }

  addAgent(name: string, machine: Machine, flags: ReadonlyArray<string>, fields: object): void {
    const { host } = clientAddressOf(this.#deployment.layout, machine)
    const identity = [`--region=${machine.region}`, `--name=${machine.address}`, `--advertised-host=${host}`]
    this.#services[name] = {
      image: this.#image,
      ...this.#templates.agent,
      command: ["agent", `--config=${AGENT_FOLDER}/${TOPOLOGY_FILE}`, ...identity, ...flags],
      volumes: [`files:${AGENT_FOLDER}:ro`],
      depends_on: AFTER_FILES,
      ...fields
    }
  }

  addDatabase(name: string, { files, secrets }: DatabaseNode, fields: object, more: Texts = {}): void {
    const all = { ...files, ...more, ...Record.mapKeys(secrets, (file) => `${SECRETS_FOLDER}/${file}`) }
    this.#services[name] = {
      build: "database",
      ...this.#templates.database,
      volumes: [this.#mount(name, "/var/lib/meridian")],
      ...this.#withFiles(name, "/etc/meridian", all, databaseImageFiles(this.#deployment.layout)),
      ...fields
    }
  }

  addS3(name: string): void {
    const secret = (file: string): string | undefined => this.#deployment.agentSecrets[file]?.trim()
    this.#services[name] = {
      ...this.#templates.s3,
      restart: "unless-stopped",
      environment: {
        AWS_ACCESS_KEY_ID: secret(S3_SECRETS.accessKeyId),
        AWS_SECRET_ACCESS_KEY: secret(S3_SECRETS.secretAccessKey)
      },
      volumes: [this.#mount(name, "/data")]
    }
  }

  /** Returns the Compose file, and the folder from which it builds the database's image. */
  toFiles(fields: object, hasDatabase: boolean): ReadonlyArray<OutputFile> {
    // The id keeps another deployment of the same name from taking over these containers and volumes.
    const { cluster, id } = this.#deployment.layout
    const name = containerName(`${cluster}-${id.slice(0, 8)}`)
    const project = { name, services: this.#services, volumes: this.#volumes, ...fields, configs: this.#configs }
    const text = stringify(project, { lineWidth: 0, aliasDuplicateObjects: false, version: "1.1" })
    return [
      { path: "compose.yaml", text, kind: "secret" },
      ...within("database", hasDatabase ? databaseImageFiles(this.#deployment.layout) : [])
    ]
  }

  #mount(volume: string, folder: string): string {
    this.#volumes[volume] = {}
    return `${volume}:${folder}`
  }

  #withFiles(service: string, folder: string, files: Texts, imageFiles: ReadonlyArray<OutputFile> = []): object {
    const configs = Object.entries(files).map(([path, text]) => {
      const source = `${service}-${path.replaceAll("/", "-")}`
      this.#configs[source] = { content: literal(text) }
      return { source, target: `${folder}/${path}` }
    })
    // Compose recreates a container when a label changes, but not always when a config does.
    // The label covers the image's files too, because deploy.sh compares only the services' definitions.
    return { configs, labels: { "meridian.files": hash("sha256", JSON.stringify([files, imageFiles])) } }
  }
}

const machineFiles = (deployment: Deployment, machine: Machine): ReadonlyArray<OutputFile> => {
  const file = new ComposeFile(deployment)
  const node = deployment.databaseNodes.find(({ address }) => address === machine.address)
  file.addAgentFiles()
  file.addFinish()
  // A moved node recreates the agent. After a failover to a node that it does not know, it could not reload its topology.
  const labels = { "meridian.database-nodes": deployment.databaseNodes.map(({ address }) => address).join() }
  file.addAgent("agent", machine, [], { network_mode: "host", labels })
  if (node !== undefined) file.addDatabase("database", node, { network_mode: "host", devices: ["/dev/watchdog"] })
  return within(`machines/${machine.address}`, file.toFiles({}, node !== undefined))
}

export const renderForMachines: Renderer = (deployment, folder) => ({
  files: [
    ...["deploy.sh", "meridian-kernel.service"].map((name) => copy(TEMPLATES, name)),
    ...deployment.layout.machines.flatMap((machine) => machineFiles(deployment, machine))
  ],
  commands: [`${folder}/deploy.sh`]
})

export const renderForOneMachine: Renderer = (deployment, folder) => {
  const { layout, databaseNodes } = deployment
  const file = new ComposeFile(deployment)
  const afterBuckets = Object.fromEntries(
    layout.regions.map(({ name }) => [s3ServiceOf(name), { condition: "service_healthy" }])
  )
  file.addAgentFiles()
  for (const machine of layout.machines) {
    const name = machine.region
    const { host, portOffset } = clientAddressOf(layout, machine)
    const guests = layout.regions.filter((region) => region.name !== machine.region)
    const kafkaPorts = [DEFAULT_KAFKA_PORT, ...guests.map(({ guestPort }) => guestPort)]
    const ports = [
      ...kafkaPorts.map((port) => `${host}:${port + portOffset}:${port + portOffset}`),
      `${host}:${HEALTH_DEFAULTS.httpPort + portOffset}:${HEALTH_DEFAULTS.httpPort}`
    ]
    // The HTTP port is published only on loopback, but the agent sees the address of Docker's gateway.
    const flags = [
      `--advertised-peer-host=${name}`,
      `--port-offset=${portOffset}`,
      "--setting=allow.plaintext.http=true"
    ]
    file.addAgent(name, machine, flags, { ports, depends_on: { ...AFTER_FILES, ...afterBuckets } })
    file.addS3(s3ServiceOf(name))
  }
  for (const node of databaseNodes) {
    const fields = { networks: { default: { ipv4_address: node.address } } }
    file.addDatabase(`database-${node.region}`, node, fields, { "patroni/40-one-machine.yml": ONE_MACHINE_PATRONI })
  }
  return {
    files: file.toFiles({ networks: { default: { ipam: { config: [NETWORK] } } } }, true),
    // terraform/compose/deploy.sh explains the variable.
    commands: [
      `BUILDX_NO_DEFAULT_ATTESTATIONS=1 docker compose --file ${folder}/compose.yaml up --detach --build --wait`
    ]
  }
}
