/**
 * Goal: deploy.sh changes one machine at a time in a safe order, and stops at the first problem.
 * Method: the generated script runs with a stand-in for ssh. test/system/init runs the installation itself.
 */
import { spawnSync } from "node:child_process"
import { cpSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "vitest"
import { temporaryDirectory } from "../../temporary-directory.ts"
import { newDeployment, THREE_REGIONS } from "./run-init.ts"

/** Only 10.3.0.5 is new. A call whose machine and step are in FAIL fails. The probe reads the folder DISK as the root. */
const SSH = `#!/bin/sh
options="$1 $2"
shift $(($# - 2))
case $2 in *uname*) step=probe ;; *--finish*) step=wait ;; *) step=install ;; esac
[ "$FAIL" != "$step $1" ] || exit 255
case $step in
  probe) echo "a login banner"; echo x86_64; [ $1 = 10.3.0.5 ] || echo installed
    sh -c "$(echo "$2" | sed "s/sudo -n //; s/uname -m/:/g; s, /, $DISK/,g")" ;;
  install) echo "ssh: install $1 $options $(tar -xOf - ./agent/etc/meridian/agent/machine.env | grep ADDRESS)" ;;
  wait) cat > /dev/null; echo "ssh: wait $1" ;;
esac
`

const prepare = async () => {
  const { dir, init } = newDeployment()
  await init(THREE_REGIONS)
  writeFileSync(join(dir, "systemd/program-x86_64.tar.gz"), "")
  const [bin, disk] = [temporaryDirectory(), temporaryDirectory()]
  writeFileSync(join(bin, "ssh"), SSH, { mode: 0o755 })
  const deploy = (args: ReadonlyArray<string>, fail = "") => {
    const env = { PATH: `${bin}:${process.env["PATH"]}`, FAIL: fail, DISK: disk }
    const { status, stdout, stderr } = spawnSync(join(dir, "systemd/deploy.sh"), args, { env, encoding: "utf8" })
    return { status, stderr, calls: stdout.match(/(?<=^ssh: ).*/gm) ?? [] }
  }
  const replace = async (region: string, old: string, address: string) => {
    await init({ removed: [old], machines: [`${region}=${address}`] })
    writeFileSync(join(dir, "systemd/program-x86_64.tar.gz"), "")
  }
  return { dir, disk, deploy, init, replace }
}

const install = (address: string) => `install ${address} -l admin ADDRESS=${address}`

it("installs new machines first, each with its own files, and then waits for all", async () => {
  const { deploy } = await prepare()
  assert.deepEqual(deploy(["-l", "admin"]), {
    status: 0,
    stderr: "",
    calls: [...["10.3.0.5", "10.1.0.5", "10.2.0.5"].map(install), "wait 10.1.0.5", "wait 10.2.0.5", "wait 10.3.0.5"]
  })
  assert.deepEqual(deploy(["10.2.0.5", "-l", "admin"]).calls, [install("10.2.0.5"), "wait 10.2.0.5"])
})

it("stops at an unreachable machine, a failed installation and an edit that init has not copied", async () => {
  const { dir, deploy } = await prepare()
  assert.deepInclude(deploy([], "probe 10.3.0.5"), { status: 1, calls: [] })
  assert.deepInclude(deploy(["-l", "admin"], "install 10.1.0.5"), { status: 1, calls: [install("10.3.0.5")] })
  assert.match(deploy(["10.9.0.5"]).stderr, /has no machine 10.9.0.5/)
  utimesSync(join(dir, "systemd/program-path"), 0, 0)
  assert.match(deploy([]).stderr, /run meridian init again/)
})

it("lets a second database node move only after all machines have been deployed", async () => {
  const { deploy, replace } = await prepare()
  deploy([])
  await replace("east", "10.1.0.5", "10.1.0.9")
  deploy(["10.3.0.5"])
  deploy([], "wait 10.3.0.5")
  await expect(replace("west", "10.2.0.5", "10.2.0.9")).rejects.toThrow("two database nodes")
  deploy([])
  await replace("west", "10.2.0.5", "10.2.0.9")
})

it("changes nothing until the deployment has the PostgreSQL that the database runs, and then keeps it", async () => {
  const { dir, disk, deploy, init, replace } = await prepare()
  assert.strictEqual(JSON.parse(readFileSync(join(dir, "layout.json"), "utf8")).postgresVersion, 17)
  mkdirSync(join(disk, "var/lib/meridian/postgres"), { recursive: true })
  writeFileSync(join(disk, "var/lib/meridian/postgres/PG_VERSION"), "18\n")
  const refused = deploy([])
  assert.deepInclude(refused, { status: 1, calls: [] })
  assert.include(refused.stderr, "runs PostgreSQL 18 instead of 17: run meridian init --postgres-version 18")
  await init({ postgresVersion: 18 })
  await replace("eu", "10.3.0.5", "10.3.0.9")
  assert.strictEqual(deploy([]).status, 0)
})

it("changes nothing while a node waits for a replaced machine to create the database", async () => {
  const { dir, disk, deploy, replace } = await prepare()
  cpSync(join(dir, "systemd/machines/10.1.0.5/agent"), disk, { recursive: true })
  mkdirSync(join(disk, "opt/meridian/started/database"), { recursive: true })
  assert.strictEqual(deploy([]).status, 0)
  await replace("eu", "10.3.0.5", "10.3.0.9")
  const refused = deploy([])
  assert.deepInclude(refused, { status: 1, calls: [] })
  assert.match(refused.stderr, /10.1.0.5 .* uninstall/)
  mkdirSync(join(disk, "var/lib/meridian/etcd/member"), { recursive: true })
  assert.strictEqual(deploy([]).status, 0)
})
