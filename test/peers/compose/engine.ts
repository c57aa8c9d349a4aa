/**
 * Runs the services of Compose files without a container engine. Each service has its own root directory (images.ts),
 * and its own mount, PID and network namespaces on one bridge. The commands, variables, configs, volumes, addresses,
 * published ports, dependencies and health checks are those of the file. Limits, capabilities and restart policies are
 * ignored, and a container never gets a device of this machine.
 *
 * This code must run in a network of its own (../own-network.ts), whose exit stops all containers.
 */
import { strict as assert } from "node:assert"
import { appendFileSync, chownSync, existsSync, mkdirSync, statSync, writeFileSync } from "node:fs"
import { connect, createServer } from "node:net"
import { networkInterfaces } from "node:os"
import { join } from "node:path"
import { pipeline } from "node:stream"
import { until } from "../../support/until.ts"
import { delay, run, type Running, start } from "../child-process.ts"
import { Watchdog } from "../postgres/machine/watchdog.ts"
import { configsOf, readComposeFile, type Service } from "./compose-file.ts"
import { type Image, type Programs, unpackImage, writeInto } from "./images.ts"

/** The subnet of the bridge is that of `meridian init --target compose-local`. */
export const PREFIX = "10.213.87"
const deadlineMs = 300_000
const HEALTH_INTERVAL_MS = 2_000
const ENVIRONMENT = { PATH: "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", HOME: "/tmp" }
const TESTING_WATCHDOG = "watchdog: { driver: testing }\npostgresql: { parameters: { shared_buffers: 32MB } }\n"

const ENTER = `set -e
root=$1 mode=$2; shift 2
mount --bind "$root" "$root"; cd "$root"; mkdir -p usr proc dev
mount --bind -o ro /usr usr; mount --bind local usr/local; mount -t proc proc proc
mount -t tmpfs -o mode=755 tmpfs dev; mkdir -m 1777 dev/shm; ln -s /proc/self/fd dev/fd
[ ! -p watchdog ] || ln -s /watchdog dev/watchdog
for name in null zero urandom; do touch dev/$name; mount --bind /dev/$name dev/$name; done
while [ "$1" != -- ]; do
  if [ -d "$1" ]; then mkdir -p ".$2"; else touch ".$2"; fi
  mount --bind -o "$3" "$1" ".$2"; shift 3
done
mount -o "remount,bind,$mode" "$root"
shift; exec "$@"`

const sh = (...lines: readonly string[]) => run("sh", ["-ec", lines.join("\n")], { deadlineMs })

interface Container {
  readonly name: string
  readonly service: Service
  readonly image: Image
  readonly root: string
  readonly network: string
  readonly volumes: string
  running?: Running
}

export class Engine {
  readonly #dir: string
  readonly #programs: Programs
  readonly #containers = new Map<string, Container>()
  readonly #networks = new Set<string>()
  readonly #bridge: Promise<unknown>
  #lastAddress = 128

  constructor(dir: string, programs: Programs) {
    assert.deepEqual(Object.keys(networkInterfaces()), ["lo"], "the test must run in a network of its own")
    this.#dir = dir
    this.#programs = programs
    this.#bridge = sh("ip link add name bridge0 up type bridge", `ip address add ${PREFIX}.1/24 dev bridge0`)
    writeFileSync(join(dir, "hosts"), "127.0.0.1 localhost\n")
  }

  /**
   * Starts a file's services, and waits until they are healthy. With `machine`, that address is the host network, and
   * the containers are called `MACHINE-SERVICE`.
   */
  async up(file: string, machine?: string): Promise<void> {
    const project = await readComposeFile(file)
    const prefix = machine === undefined ? "" : `${machine}-`
    for (const [name, service] of Object.entries(project.services)) {
      const root = await this.#create(prefix + name, service, machine)
      for (const [path, text] of Object.entries(configsOf(project, service))) writeInto(root, path, text, 0o444)
    }
    const started = new Map<string, Promise<void>>()
    const startOnce = (name: string): Promise<void> =>
      started.getOrInsertComputed(name, async () => {
        await Promise.all(Object.keys(project.services[name]!.depends_on ?? {}).map(startOnce))
        await this.start(prefix + name)
      })
    await Promise.all(Object.keys(project.services).map(startOnce))
  }

  /** Starts a container, and waits until it is healthy, or has exited with 0 if it has no health check. */
  async start(name: string): Promise<void> {
    const container = this.#containers.get(name)!
    const { service, image, network } = container
    const command = [...(service.entrypoint ?? image.entrypoint), ...(service.command ?? image.command ?? [])]
    if (service.init) command.unshift("sh", "-c", '"$@"; exit $?', "init")
    const logFile = join(this.#dir, `${name}.log`)
    const watchdog = service.devices && new Watchdog(join(container.root, "watchdog"))
    const running = start(...this.#inside(container, command), { network, logFile })
    container.running = running
    void running.exited.then(() => watchdog?.close())
    const [kind, ...words] = service.healthcheck === undefined ? image.healthcheck! : (service.healthcheck.test ?? [])
    if (kind === undefined) return assert.equal(await running.exited, 0, `see ${logFile}`)
    const check = this.#inside(container, kind === "CMD" ? words : ["sh", "-c", words[0]!], running)
    await until(`${name} is healthy`, deadlineMs, async () => {
      await delay(HEALTH_INTERVAL_MS)
      assert(running.isRunning(), `${name} has exited: see ${logFile}`)
      return (await run(...check, { network, deadlineMs, exitCodes: [0, 1, 2, 4, 8] })).code === 0
    })
  }

  async kill(...names: readonly string[]): Promise<void> {
    const all = names.map((name) => this.#containers.get(name)!.running!)
    for (const running of all) running.kill("SIGKILL")
    await Promise.all(all.map(({ exited }) => exited))
  }

  async #create(name: string, service: Service, machine: string | undefined): Promise<string> {
    const root = join(this.#dir, "containers", name)
    const image = unpackImage(service, root, this.#programs)
    const fixed = service.network_mode === "host" ? machine : service.networks?.default?.ipv4_address
    const address = fixed ?? `${PREFIX}.${++this.#lastAddress}`
    const volumes = join(this.#dir, "volumes", machine ?? "")
    const container = { name, service, image, root, volumes, network: await this.#addNetwork(address) }
    appendFileSync(join(this.#dir, "hosts"), `${address} ${name}\n`)
    for (const step of image.steps ?? []) {
      const builder = { ...container, service: {}, image: { entrypoint: [], mounts: image.mounts ?? {} } }
      await run(...this.#inside(builder, ["sh", "-ec", step]), { deadlineMs })
    }
    for (const { source, target } of service.volumes ?? []) {
      // A new volume gets the owner of the image's folder.
      if (mkdirSync(join(volumes, source), { recursive: true }) === undefined || !existsSync(root + target)) continue
      const { uid, gid } = statSync(root + target)
      chownSync(join(volumes, source), uid, gid)
    }
    if (service.devices !== undefined) {
      writeInto(root, "etc/meridian/patroni/99-test.yml", TESTING_WATCHDOG)
    }
    for (const { host_ip, published, target } of service.ports ?? []) {
      assert.equal(host_ip, "127.0.0.1", "only this machine may reach a published port")
      const server = createServer((client) => pipeline(client, connect(target, address), client, () => {}))
      server.listen(Number(published), host_ip)
    }
    this.#containers.set(name, container)
    return root
  }

  async #addNetwork(address: string): Promise<string> {
    const name = `net${address.split(".").at(-1)}`
    if (this.#networks.has(name)) return name
    this.#networks.add(name)
    await this.#bridge
    await sh(
      `ip netns add ${name}`,
      `ip link add name ${name} up master bridge0 type veth peer name eth0 netns ${name}`,
      `ip -n ${name} address add ${address}/24 dev eth0`,
      `ip -n ${name} link set lo up`,
      `ip -n ${name} link set eth0 up`
    )
    return name
  }

  /** Returns the command line that runs `command` in a new container, or in the one that is `running`. */
  #inside(
    { service, image, root, volumes }: Container,
    command: readonly string[],
    running?: Running
  ): [string, string[]] {
    const variables = Object.entries({ ...ENVIRONMENT, ...service.environment }).map((pair) => pair.join("="))
    const user = image.user === undefined ? [] : [`--setgid=${image.user}`, `--setuid=${image.user}`]
    const place = [`--root=${root}`, `--wd=${image.workingDir ?? "/"}`]
    const inRoot = ["env", "-i", ...variables, "/usr/bin/unshare", ...place, ...user, ...command]
    if (running !== undefined) {
      const namespaces = `/proc/${running.pid}/ns`
      return ["nsenter", [`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`, ...inRoot]]
    }
    const mounts = [
      ...Object.entries({ "/etc/hosts": join(this.#dir, "hosts"), ...image.mounts }).map(([to, from]) => [
        from,
        to,
        "ro"
      ]),
      ...(service.volumes ?? []).map(({ source, target, read_only }) => [
        join(volumes, source),
        target,
        read_only ? "ro" : "rw"
      ])
    ]
    const enter = ["sh", "-c", ENTER, "sh", root, service.read_only ? "ro" : "rw", ...mounts.flat(), "--"]
    return ["unshare", ["--mount", "--ipc", "--pid", "--fork", "--kill-child", ...enter, ...inRoot]]
  }
}
