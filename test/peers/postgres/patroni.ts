/**
 * A PostgreSQL cluster with automatic failover. Each host runs a server under Patroni and an etcd member, configured as
 * in docs/deployment.md#set-up-postgresql-with-patroni. It must run in an isolated network (../own-network.ts), whose
 * exit stops all of these processes.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { until } from "../../support/until.ts"
import { type Host, isInstalled, start } from "../child-process.ts"
import { installPythonPackages, pipMissing } from "../python-packages.ts"
import { postgresBinaries, postgresMissing, sql } from "./postgres.ts"

/**
 * `fastest` has the lowest `ttl` that Patroni accepts. `default` has Patroni's default timing, and one named
 * synchronous standby.
 */
const SETTINGS = {
  fastest: { ttl: 20, loop_wait: 2, retry_timeout: 5, synchronous_mode: "quorum" },
  default: { ttl: 30, loop_wait: 10, retry_timeout: 10, synchronous_mode: true }
}
export type PatroniSettings = keyof typeof SETTINGS

const PORTS = { postgres: 5432, patroni: 8008, etcd: 2379, etcdPeers: 2380 }
const SETTLE_DEADLINE_MS = 240_000
const REQUEST_DEADLINE_MS = 30_000
const POLL_MS = 500
/**
 * PostgreSQL refuses to run as root, but only root can read root's Python and cache. These flags map root to the
 * postgres user in a user namespace.
 */
const AS_POSTGRES = ["--map-user=postgres", "--map-group=postgres"]

interface Member {
  readonly name: string
  readonly role: string
  readonly state: string
}

export function patroniMissing(): string | undefined {
  if (!isInstalled("etcd")) return "etcd is missing: apt-get install etcd-server"
  return postgresMissing() ?? pipMissing()
}

export const installPatroni = (): Promise<string> =>
  installPythonPackages("patroni", ["patroni[etcd3]==4.1.5", "psycopg2-binary==2.9.13"])

export const patroniUrl = ({ address }: Host): string => `postgres://meridian@${address}:${PORTS.postgres}/meridian`

export class PatroniCluster {
  readonly #hosts: readonly Host[]
  readonly #dir: string
  readonly #settings: PatroniSettings

  /** The name of a host's network is also the name of its member and its region. */
  constructor(hosts: readonly Host[], dir: string, settings: PatroniSettings) {
    this.#hosts = hosts
    this.#dir = dir
    this.#settings = settings
  }

  /** The first host becomes the primary. */
  async start(): Promise<void> {
    const first = this.#hosts[0]!
    for (const host of this.#hosts) this.#startEtcd(host)
    await this.#startPatroni(first)
    await this.#untilMembers("the primary runs", ([only]) => only?.role === "leader" && only.state === "running")
    for (const host of this.#hosts.slice(1)) await this.#startPatroni(host)
    await this.untilReplicating()
    const url = `postgres://postgres@${first.address}:${PORTS.postgres}/postgres`
    await sql(url, "CREATE ROLE meridian LOGIN", "CREATE DATABASE meridian OWNER meridian")
  }

  /** Starts the processes of a host that was killed. */
  async restart(host: Host): Promise<void> {
    this.#startEtcd(host)
    await this.#startPatroni(host)
  }

  /** Waits until all other servers stream from the primary, and returns the primary's name. */
  async untilReplicating(): Promise<string> {
    const members = await this.#untilMembers(
      "all standbys stream from the primary",
      (all) =>
        all.some(({ role }) => role === "leader") &&
        all.some(({ role }) => role.endsWith("_standby")) &&
        all.filter(({ state }) => state === "streaming").length === this.#hosts.length - 1
    )
    return members.find(({ role }) => role === "leader")!.name
  }

  /** Patroni refuses a switchover until the candidate is a synchronous standby, so the request is repeated. */
  async switchOver(candidate: string): Promise<void> {
    await until(`${candidate} has the primary`, SETTLE_DEADLINE_MS, async () => {
      const leader = await this.untilReplicating()
      if (leader !== candidate)
        await this.#request("switchover", { method: "POST", body: JSON.stringify({ leader, candidate }) })
      return leader === candidate
    })
  }

  async #untilMembers(what: string, condition: (members: readonly Member[]) => boolean): Promise<readonly Member[]> {
    let members: readonly Member[] = []
    const describe = (): string => `${what}: ${JSON.stringify(members)}`
    return await until(describe, SETTLE_DEADLINE_MS, async () => {
      await sleep(POLL_MS)
      members = (JSON.parse((await this.#request("cluster")) ?? "{}") as { members?: Member[] }).members ?? []
      return condition(members) && members
    })
  }

  /** Sends a request to Patroni's REST API. Returns undefined if the request fails. */
  async #request(path: string, options: RequestInit = {}): Promise<string | undefined> {
    const url = `http://${this.#hosts[0]!.address}:${PORTS.patroni}/${path}`
    return await fetch(url, { ...options, signal: AbortSignal.timeout(REQUEST_DEADLINE_MS) })
      .then((response) => (response.ok ? response.text() : undefined))
      .catch(() => undefined)
  }

  #startEtcd(host: Host): void {
    const { network } = host
    const clientUrl = `http://${host.address}:${PORTS.etcd}`
    const peerUrl = ({ address }: Host): string => `http://${address}:${PORTS.etcdPeers}`
    const flags = Object.entries({
      name: network,
      "data-dir": join(this.#dir, `etcd-${network}`),
      "heartbeat-interval": 200,
      "election-timeout": 2_000,
      // Without pre-vote, a member that returns from a partition forces an election. etcd 3.5 enables it by default.
      "pre-vote": true,
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl(host),
      "initial-advertise-peer-urls": peerUrl(host),
      "initial-cluster": this.#hosts.map((each) => `${each.network}=${peerUrl(each)}`).join()
    }).map(([name, value]) => `--${name}=${value}`)
    start("etcd", flags, { network, logFile: join(this.#dir, `etcd-${network}.log`) })
  }

  async #startPatroni(host: Host): Promise<void> {
    const folder = join(this.#dir, `patroni-${host.network}`)
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, "patroni.yaml"), JSON.stringify(this.#configOf(host, folder)))
    start("unshare", [...AS_POSTGRES, "python3", "-m", "patroni", join(folder, "patroni.yaml")], {
      network: host.network,
      logFile: `${folder}.log`,
      env: { PYTHONPATH: await installPatroni() }
    })
  }

  #configOf({ address, network }: Host, folder: string): object {
    const listening = (port: number): object => ({
      listen: `${address}:${port}`,
      connect_address: `${address}:${port}`
    })
    return {
      scope: "meridian",
      name: network,
      restapi: listening(PORTS.patroni),
      etcd3: { hosts: this.#hosts.map((host) => `${host.address}:${PORTS.etcd}`) },
      // A watchdog would reset the machine that runs the test.
      watchdog: { mode: "off" },
      bootstrap: {
        initdb: ["data-checksums", "no-sync", { encoding: "UTF8" }, { locale: "C" }],
        dcs: { ...SETTINGS[this.#settings], synchronous_mode_strict: true, postgresql: { use_pg_rewind: true } }
      },
      postgresql: {
        ...listening(PORTS.postgres),
        data_dir: join(folder, "data"),
        bin_dir: postgresBinaries(),
        pgpass: join(folder, "pgpass"),
        basebackup: { checkpoint: "fast" },
        authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
        pg_hba: ["host all all all trust", "host replication all all trust"],
        parameters: {
          "meridian.region": network,
          unix_socket_directories: "",
          shared_buffers: "32MB",
          dynamic_shared_memory_type: "mmap",
          // The three servers share a disk, and a killed process loses none of its writes.
          fsync: "off"
        }
      }
    }
  }
}
