/**
 * `node runtime-files.mjs amd64|arm64 FOLDER` writes all files of the image except the program. Run it as root on
 * Debian, in the directory that contains package.json.
 *
 * Node and the native modules have the versions in package-lock.json, which the tests also use. The C libraries and the
 * CA certificates come from Debian. No target binary is executed, so any architecture can build for any other.
 */
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  chownSync,
  cpSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"

/** Maps the architecture names of container images and Debian to npm's names. */
const CPUS = { amd64: "x64", arm64: "arm64" }
const USER_ID = 65_532
const HOME = "var/lib/meridian"

/** The files to copy from each package. Debian 12 has them under /lib, and later releases under /usr/lib. */
const DEBIAN_FILES = {
  libc6: ["{,usr/}{lib,lib64,lib/*}/ld-linux-*", "{,usr/}lib/*/lib{c,dl,m,pthread,resolv,rt,util}.so.*"],
  "libgcc-s1": ["{,usr/}lib/*/libgcc_s.so.*"],
  "libstdc++6": ["usr/lib/*/libstdc++.so.*"],
  libatomic1: ["usr/lib/*/libatomic.so.*"],
  // This package contains the license of the previous three.
  "gcc-12-base": [],
  "ca-certificates": []
}

const [architecture, target] = process.argv.slice(2)
if (!Object.hasOwn(CPUS, architecture) || target === undefined) {
  process.stderr.write(`cannot build for "${architecture}": use --platform linux/amd64 or linux/arm64\n`)
  process.exit(2)
}

const run = (cwd, command, ...args) => execFileSync(command, args, { cwd, stdio: ["ignore", "pipe", "inherit"] })

const copy = (from, path) => cpSync(from, join(target, path), { recursive: true, verbatimSymlinks: true })

const write = (path, content) => {
  mkdirSync(dirname(join(target, path)), { recursive: true })
  writeFileSync(join(target, path), content)
}

const addNode = (work) => {
  const cpu = CPUS[architecture]
  for (const file of ["package.json", "package-lock.json"]) cpSync(file, join(work, file))
  const platform = ["--os=linux", `--cpu=${cpu}`, "--libc=glibc"]
  run(work, "npm", "ci", "--omit=dev", "--ignore-scripts", "--no-bin-links", "--no-audit", "--no-fund", ...platform)
  const node = join(work, "node_modules", `node-linux-${cpu}`)
  copy(join(node, "bin/node"), "usr/local/bin/node")
  chmodSync(join(target, "usr/local/bin/node"), 0o755)
  copy(join(node, "LICENSE"), "usr/share/doc/node/LICENSE")
  rmSync(node, { recursive: true })
  // npm silently skips an optional package if its download fails.
  const { dependencies } = JSON.parse(readFileSync("package.json", "utf8"))
  for (const name of Object.keys(dependencies)) {
    const found = globSync(`node_modules/**/${name.split("/").at(-1)}.linux-${cpu}-gnu.node`, { cwd: work })
    if (found.length === 0) throw new Error(`npm has not installed the native module of ${name} for ${cpu}`)
  }
  for (const folder of globSync("node_modules/{*,@*/*}", { cwd: work })) {
    if (!/\/@[^/]*$/.test(folder)) copy(join(work, folder), join("opt/meridian", folder))
  }
}

/** Adds the Debian files. It uses separate package lists, so that the builder's apt state does not change. */
const addDebian = (work) => {
  mkdirSync(join(work, "lists/partial"), { recursive: true })
  const options = [
    `APT::Architecture=${architecture}`,
    `APT::Architectures=${architecture}`,
    "APT::Sandbox::User=root",
    `Dir::State::Lists=${work}/lists`,
    "Dir::State::Status=/dev/null",
    `Dir::Cache=${work}`
  ].flatMap((option) => ["-o", option])
  run(work, "apt-get", ...options, "update", "--error-on=any")
  run(work, "apt-get", ...options, "download", ...Object.keys(DEBIAN_FILES))
  for (const [name, patterns] of Object.entries(DEBIAN_FILES)) {
    const [archive] = globSync(`${name}_*.deb`, { cwd: work })
    const files = join(work, name)
    run(work, "dpkg-deb", "--extract", archive, files)
    for (const pattern of patterns) {
      const paths = globSync(pattern, { cwd: files })
      if (paths.length === 0) throw new Error(`${archive} has no ${pattern}`)
      for (const path of paths) copy(join(files, path), path)
    }
    for (const path of globSync("usr/share/doc/*/copyright", { cwd: files })) copy(join(files, path), path)
    // Image scanners look for package versions here if there is no package manager.
    write(`var/lib/dpkg/status.d/${name}`, run(work, "dpkg-deb", "--field", archive))
  }
  write("etc/os-release", readFileSync("/etc/os-release"))
  const authorities = globSync(join(work, "ca-certificates/usr/share/ca-certificates/mozilla/*.crt")).sort()
  write(
    "etc/ssl/certs/ca-certificates.crt",
    authorities.map((file) => `${readFileSync(file, "utf8").trim()}\n`).join("")
  )
}

const addUser = () => {
  write("etc/passwd", `root:x:0:0::/:/sbin/nologin\nmeridian:x:${USER_ID}:${USER_ID}::/${HOME}:/sbin/nologin\n`)
  write("etc/group", `root:x:0:\nmeridian:x:${USER_ID}:\n`)
  write("etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")
  for (const folder of [HOME, "tmp"]) mkdirSync(join(target, folder), { recursive: true })
  // An agent that uses object stores writes to neither directory. A volume that is mounted here inherits the owner.
  chownSync(join(target, HOME), USER_ID, USER_ID)
  chmodSync(join(target, "tmp"), 0o1777)
}

for (const add of [addNode, addDebian]) {
  const work = mkdtempSync(join(tmpdir(), "meridian-image-"))
  add(work)
  rmSync(work, { recursive: true })
}
addUser()
