/**
 * Stands in for a machine with Debian. It runs a start-up script unchanged, in its own mount and PID
 * namespaces, where /etc, /opt, /var and /usr/local are folders of its disk. The programs in `bin` replace systemd and
 * apt. The machine has a clean environment, and its AWS SDK knows only the test's endpoint.
 */
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { entering, type Host, run, type Running, setNiceness, start } from "../../child-process.ts"
import { Watchdog } from "./watchdog.ts"

export interface MachineOptions {
  readonly host: Host
  readonly dir: string
  /** A machine of `meridian init` calls no API of AWS. */
  readonly awsEndpoint?: string
  /** The folder of the Python packages that apt would install, with Patroni's wheels in `wheels`. */
  readonly packages: string
}

const DEADLINE_MS = 60_000
/** A real node does not share its CPU with agents and clients. */
const NICENESS = -10
const NAMESPACES = ["--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]
const FOLDERS = ["dev", "etc/meridian/patroni", "opt/python", "opt/packages", "var", "usr/local"]
const SYSTEM_FILES = ["passwd", "group", "nsswitch.conf", "ld.so.cache", "alternatives"]

/** Patroni merges the files of its configuration folder. These are the only settings that differ from a deployment. */
const TEST_SETTINGS = {
  watchdog: { driver: "testing" },
  // The three servers share a disk, and a killed process loses none of its writes.
  postgresql: { parameters: { shared_buffers: "32MB", fsync: "off" } }
}

export class Machine {
  readonly logFile: string
  watchdog: Watchdog | undefined
  /** A test that freezes Patroni sets this. The watchdog then spares the machine, which is the worst case for safety. */
  isPatroniFrozen = false
  readonly #options: MachineOptions
  readonly #disk: string
  #process: Running | undefined

  constructor(options: MachineOptions) {
    this.#options = options
    this.#disk = join(options.dir, `database-${options.host.network}`)
    this.logFile = `${this.#disk}.log`
  }

  /** Starts a new machine with an empty disk, after destroying the previous one. */
  async launch(userData: string): Promise<void> {
    await this.powerOff()
    const disk = this.#disk
    rmSync(disk, { recursive: true, force: true })
    for (const folder of FOLDERS) mkdirSync(join(disk, folder), { recursive: true })
    for (const name of SYSTEM_FILES)
      cpSync(join("/etc", name), join(disk, "etc", name), { recursive: true, verbatimSymlinks: true })
    cpSync(join(import.meta.dirname, "bin"), join(disk, "usr/local/bin"), { recursive: true })
    writeFileSync(join(disk, "etc/meridian/patroni/99-test.yml"), JSON.stringify(TEST_SETTINGS))
    writeFileSync(join(disk, "var/user-data"), userData)
    // The cache's folders are private to root.
    chmodSync(this.#options.packages, 0o755)
    await this.powerOn()
  }

  async powerOn(): Promise<void> {
    const { host, packages } = this.#options
    const python = await run("python3", ["-c", "import sys; print(sys.base_prefix)"], { deadlineMs: DEADLINE_MS })
    const boot = [join(import.meta.dirname, "boot.sh"), python.stdout.toString().trim(), packages]
    const options = { network: host.network, cwd: this.#disk, logFile: this.logFile }
    this.#process = start("unshare", [...NAMESPACES, ...this.#withEnvironment(boot)], options)
    setNiceness(this.#process.child, NICENESS)
    const { child, pid } = this.#process
    // The kernel of a frozen machine does not run either.
    const isFrozen = (): boolean => /^State:\s+T/m.test(readFileSync(`/proc/${pid}/status`, "utf8"))
    const watchdog = new Watchdog(join(this.#disk, "var/watchdog"), () => this.isPatroniFrozen || isFrozen())
    this.watchdog = watchdog
    child.once("exit", () => watchdog.close())
  }

  async powerOff(): Promise<void> {
    if (this.#process?.isRunning() !== true) return
    const { child, kill } = this.#process
    // The output closes when the last process of the machine has exited.
    const closed = new Promise((resolve) => child.once("close", resolve))
    kill("SIGKILL")
    await closed
  }

  /** Runs a one-shot service, as its timer would. */
  async runService(unit: string): Promise<void> {
    await this.run(["systemctl", "start", unit])
  }

  /** Runs a command on the machine as root, and returns its output. */
  async run(command: readonly string[]): Promise<string> {
    const [program, ...args] = this.commandLine(command)
    return (await run(program!, args, { deadlineMs: DEADLINE_MS })).stdout.toString()
  }

  /** Returns the command line that runs a command on the machine as root. */
  commandLine(command: readonly string[]): string[] {
    const namespaces = `/proc/${this.#process!.pid}/ns`
    const entered = [`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`]
    const [program, ...args] = this.#withEnvironment(command)
    return entering(this.#options.host.network, program!, args, entered)
  }

  /** Reads a file as the running machine sees it. */
  read(path: string): string | undefined {
    const file = `/proc/${this.#process!.pid}/root${path}`
    return existsSync(file) ? readFileSync(file, "utf8") : undefined
  }

  #withEnvironment(command: readonly string[]): string[] {
    const variables = Object.entries({
      PATH: "/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin",
      ...(this.#options.awsEndpoint !== undefined && { AWS_ENDPOINT_URL: this.#options.awsEndpoint }),
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_ACCESS_KEY_ID: "node",
      AWS_SECRET_ACCESS_KEY: "node"
    })
    return ["env", "-i", ...variables.map(([name, value]) => `${name}=${value}`), ...command]
  }
}
