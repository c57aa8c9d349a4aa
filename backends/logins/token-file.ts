/** Reads a bearer token from a file for each login. Another program, such as Kubernetes or Vault, renews the file. */
import { open } from "node:fs/promises"
import { Effect } from "effect"
import { type BearerToken } from "#core/ports/login-source.ts"
import { loginLimits } from "./limits.ts"
import { LoginSourceFailed } from "./login-source-failed.ts"

export const readTokenFile = (path: string): Effect.Effect<BearerToken, LoginSourceFailed> =>
  Effect.tryPromise({
    try: async () => {
      await using file = await open(path)

      const { buffer, bytesRead } = await file.read(Buffer.alloc(loginLimits.tokenBytesMax))
      const value = buffer.toString("utf8", 0, bytesRead).trim()
      if (value === "") throw new LoginSourceFailed({ message: `the token file ${path} is empty` })
      return { value }
    },
    catch: (cause) => {
      if (cause instanceof LoginSourceFailed) return cause
      return new LoginSourceFailed({
        message: `the token file ${path} cannot be read: ${(cause as NodeJS.ErrnoException).code}`
      })
    }
  })
