/**
 * A PostgreSQL cluster with automatic failover, as the Terraform module creates it. Terraform renders each node's
 * start-up script and secret (terraform/modules/postgres-config), and a simulated machine runs the script. The cluster
 * must run in an isolated network (../own-network.ts), whose exit stops all of its processes.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { type IncomingMessage } from "node:http"
import { request } from "node:https"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { repository } from "../../support/repository.ts"
import { until } from "../../support/until.ts"
import { type Host, isInstalled } from "../child-process.ts"
import { micromambaMissing } from "../conda-programs.ts"
import { installPythonPackages, pipMissing } from "../python-packages.ts"
import { installTerraform, prepareTerraform, type Terraform } from "../terraform/terraform.ts"
import { type AwsApi, startAwsApi } from "./machine/aws-api.ts"
import { Machine } from "./machine/machine.ts"
import { postgresMissing, postgresVersion } from "./postgres.ts"

/** `fastest` is the module's configuration. `default` has Patroni's default timing, and one named synchronous standby. */
export type PatroniSettings = "fastest" | "default"

const DEFAULT_SETTINGS = { ttl: 30, loop_wait: 10, retry_timeout: 10, synchronous_mode: true }
const MODULE = "modules/postgres-config"
const SETTLE_DEADLINE_MS = 240_000
const REQUEST_DEADLINE_MS = 30_000
const POLL_MS = 500

interface Member {
  readonly name: string
  readonly role: string
  readonly state: string
}

/** The outputs of the Terraform module. */
interface Rendered {
  readonly start_scripts: Readonly<Record<string, string>>
  readonly secrets: Readonly<Record<string, string>>
  readonly urls: Readonly<Record<string, string>>
  readonly ports: { readonly patroni: number }
  readonly password: string
  readonly ca_certificate: string
}

export function patroniMissing(): string | undefined {
  if (!isInstalled("etcd")) return "etcd is missing: apt-get install etcd-server"
  return postgresMissing() ?? pipMissing() ?? micromambaMissing()
}

/** The nodes' requirements.txt. */
export const PINNED_PATRONI = readFileSync(join(repository, "terraform", MODULE, "node/requirements.txt"), "utf8")
/** The same file for the Patroni that the nodes of Meridian 0.5.0 run. */
export const OLD_PATRONI =
  "patroni==4.0.7 --hash=sha256:f3dabbbb01d363d3f259538ad1ad47ec88b181b901832bca85cf172be33c0551\n"

/** These replace the packages of Debian that the nodes install. */
const LIBRARIES = [
  ..."click prettytable psutil python-dateutil python-etcd PyYAML urllib3 ydiff<1.5".split(" "),
  "psycopg2-binary==2.9.13",
  "boto3==1.37.9"
]

/** Returns a folder with the libraries. Its folder `wheels` has both versions of Patroni, which the nodes install. */
export async function installPatroniPackages(): Promise<string> {
  const wheels = [PINNED_PATRONI, OLD_PATRONI].map((text) => /^patroni==\S+/m.exec(text)![0])
  return await installPythonPackages("patroni", LIBRARIES, "python3", wheels)
}

export async function installPatroni(): Promise<{ readonly packages: string; readonly terraform: string }> {
  return { packages: await installPatroniPackages(), terraform: await installTerraform() }
}

/** The name of a host's network is also the name of its member and its region. */
export class PatroniCluster {
  readonly #dir: string
  readonly #machines = new Map<string, Machine>()
  #hosts: readonly Host[]
  #packages!: string
  #terraform!: Terraform
  #aws!: AwsApi
  #rendered!: Rendered

  constructor(hosts: readonly Host[], dir: string) {
    this.#hosts = hosts
    this.#dir = dir
  }

  /** The first host becomes the primary. The nodes reach this process at `ownAddress`. */
  async start(ownAddress: string, settings: PatroniSettings = "fastest"): Promise<void> {
    const { packages, terraform } = await installPatroni()
    this.#packages = packages
    this.#terraform = prepareTerraform(terraform, this.#dir)
    const module = join(this.#terraform.root, MODULE)
    const layout = readFileSync(join(module, "settings/layout.yaml"), "utf8")
    writeFileSync(
      join(module, "settings/layout.yaml"),
      layout.replace(/(?<=^postgres_version: ).*/m, postgresVersion())
    )
    if (process.env["MERIDIAN_TEST_OLD_PATRONI"]) writeFileSync(join(module, "node/requirements.txt"), OLD_PATRONI)
    this.#aws = await startAwsApi(ownAddress)
    await this.#terraform.run(MODULE, ["init"])
    await this.apply(this.#hosts)
    for (const host of this.#hosts) await this.launch(host)
    await this.untilReplicating()
    if (settings === "default") await this.changeSettings(DEFAULT_SETTINGS)
  }

  /** Renders the nodes for these hosts. As in a deployment, no running machine changes. */
  async apply(hosts: readonly Host[]): Promise<void> {
    const nodes = hosts.map(({ network, address }) => [network, { address, secret_id: network, log_group: network }])
    const inputs = { name: "outages", nodes: Object.fromEntries(nodes), founder: hosts[0]!.network, disk_gib: 20 }
    writeFileSync(join(this.#terraform.root, MODULE, "terraform.tfvars.json"), JSON.stringify(inputs))
    await this.#terraform.run(MODULE, ["apply", "-auto-approve"])
    const { stdout } = await this.#terraform.run(MODULE, ["output", "-json"])
    const outputs = Object.entries<{ readonly value: unknown }>(JSON.parse(stdout.toString()))
    this.#rendered = Object.fromEntries(outputs.map(([name, { value }]) => [name, value])) as unknown as Rendered
    this.#hosts = hosts
    for (const [region, secret] of Object.entries(this.#rendered.secrets)) this.#aws.secrets.set(region, secret)
    writeFileSync(join(this.#dir, "database-ca.crt"), this.#rendered.ca_certificate)
  }

  /** Replaces the host's machine, if it has one, with a machine that has an empty disk. */
  async launch(host: Host): Promise<void> {
    await this.machineOf(host).launch(this.#rendered.start_scripts[host.network]!)
  }

  machineOf(host: Host): Machine {
    const options = { host, dir: this.#dir, awsEndpoint: this.#aws.endpoint, packages: this.#packages }
    if (!this.#machines.has(host.network)) this.#machines.set(host.network, new Machine(options))
    return this.#machines.get(host.network)!
  }

  /** The agents' URL, with the password and the CA. */
  urlOf({ network }: Host): string {
    const { urls, password } = this.#rendered
    return `${urls[network]!.replace("@", `:${password}@`)}&sslrootcert=${join(this.#dir, "database-ca.crt")}`
  }

  /** Lets a node report to CloudWatch, and returns the newest message of its two log streams. */
  async report(host: Host): Promise<{ readonly status: Record<string, number>; readonly journal: string | undefined }> {
    await this.machineOf(host).runService("meridian-report.service")
    const newest = (stream: string): string | undefined => this.#aws.messages.get(`${host.network} ${stream}`)
    return { status: JSON.parse(newest("status")!), journal: newest("journal") }
  }

  /** Waits until all other servers stream from the primary, and returns the primary's name. */
  async untilReplicating(): Promise<string> {
    let members: readonly Member[] = []
    const describe = (): string => `all standbys stream from the primary: ${JSON.stringify(members)}`
    return await until(describe, SETTLE_DEADLINE_MS, async () => {
      await sleep(POLL_MS)
      members = (JSON.parse((await this.#request("cluster")) ?? "{}") as { members?: Member[] }).members ?? []
      return (
        members.some(({ role }) => role.endsWith("_standby")) &&
        members.filter(({ state }) => state === "streaming").length === this.#hosts.length - 1 &&
        members.find(({ role }) => role === "leader")?.name
      )
    })
  }

  /** Patroni refuses a switchover until the candidate is a synchronous standby, so the request is repeated. */
  async switchOver(candidate: string): Promise<void> {
    await until(`${candidate} has the primary`, SETTLE_DEADLINE_MS, async () => {
      const leader = await this.untilReplicating()
      if (leader !== candidate) await this.#request("switchover", "POST", { leader, candidate })
      return leader === candidate
    })
  }

  /** Changes the settings that Patroni keeps in etcd, and returns all of them. Null removes a setting. */
  async changeSettings(changes: object): Promise<Record<string, unknown>> {
    const send = () => this.#request("config", "PATCH", changes)
    return JSON.parse(await until("Patroni accepts its settings", send))
  }

  /** Sends a request to Patroni's REST API, with a node's certificate. Returns undefined if the request fails. */
  async #request(path: string, method = "GET", body?: object): Promise<string | undefined> {
    const { address, network } = this.#hosts[0]!
    const { "ca.crt": ca, "node.crt": cert, "node.key": key } = JSON.parse(this.#rendered.secrets[network]!)
    const url = `https://${address}:${this.#rendered.ports.patroni}/${path}`
    const options = { method, ca, cert, key, agent: false, signal: AbortSignal.timeout(REQUEST_DEADLINE_MS) }
    return await new Promise<IncomingMessage>((resolve, reject) =>
      request(url, options, resolve).on("error", reject).end(JSON.stringify(body))
    )
      .then((response) => (response.statusCode === 200 ? text(response) : void response.resume()))
      .catch(() => undefined)
  }
}
