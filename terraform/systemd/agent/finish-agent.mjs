// If this machine's agent uses the topology with the given digest, deletes the other files in the folder of its secrets.
// Otherwise the agent may still need them, and the script exits with 1. The target `compose` runs it too.
//
//     finish-agent.mjs DIGEST TOKEN_FILE FOLDER "KEPT_FILE..."
import { once } from "node:events"
import { readdirSync, readFileSync, rmSync } from "node:fs"
import { get } from "node:http"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { parseArgs } from "node:util"

const [digest, tokenFile, folder, kept] = parseArgs({ allowPositionals: true }).positionals

// An agent that has rejected the topology is still ready. Only a request with the token shows which topology it uses.
const [token] = readFileSync(tokenFile, "utf8").trim().split(/\s/)
// `agent: false` keeps the token away from a proxy.
const options = { agent: false, headers: { authorization: "Bearer " + token }, signal: AbortSignal.timeout(3000) }
const ready = await once(get("http://127.0.0.1:8080/ready", options), "response")
  .then(([response]) => json(response))
  .catch(() => ({ status: "the agent does not respond" }))
process.stdout.write(((ready.reasons ?? ready.degraded)?.join("; ") ?? ready.status) + "\n")
if (ready.topology !== digest) process.exit(1)

for (const name of readdirSync(folder)) if (!kept.split(" ").includes(name)) rmSync(join(folder, name))
