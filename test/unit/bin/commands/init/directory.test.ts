/** Goal: a failed run leaves no secret that blocks the next run. Method: a secret whose file cannot be created. */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { assert, it } from "vitest"
import { writeDirectory } from "../../../../../bin/commands/init/directory.ts"
import { Secrets } from "../../../../../bin/commands/init/secrets.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

it("removes a key whose certificate could not be written", () => {
  const [dir, secrets] = [temporaryDirectory(), new Secrets(new Map(), 0)]
  secrets.add("ca.key", "key")
  secrets.add("missing/ca.crt", "certificate")
  const writing = writeDirectory(dir, { layout: { target: "systemd" } } as never, secrets, [])
  assert.include(Effect.runSync(Effect.flip(writing)).message, "no such file")
  assert.isEmpty(readdirSync(join(dir, "secrets")))
})
