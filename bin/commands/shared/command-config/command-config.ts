/**
 * `--command-config`: reads a command's security settings from the same file that Kafka's tools or kcat use.
 *
 * Properties that are not about security are ignored, so an application's file works unchanged.
 */
import { Effect } from "effect"
import { type ClientSecurity, usesTls } from "#core/client/security.ts"
import { type CommandFailed, invalid } from "../../../process/command-failed.ts"
import { readTextFile } from "../../../process/files.ts"
import { ClientProperties, PropertyProblem } from "./client-properties.ts"
import { saslOf } from "./sasl-properties.ts"
import { tlsOf } from "./tls-properties.ts"

export const readCommandConfig = (file: string): Effect.Effect<ClientSecurity, CommandFailed> =>
  Effect.flatMap(readTextFile(file, "--command-config"), (text) => {
    try {
      return Effect.succeed(securityOf(new ClientProperties(text, process.env)))
    } catch (error) {
      if (!(error instanceof PropertyProblem)) throw error
      return invalid(`--command-config ${file}: ${error.message}`)
    }
  })

const securityOf = (properties: ClientProperties): ClientSecurity => {
  const protocol = properties.word(["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"], "security.protocol")
  if (protocol === undefined) {
    if (!properties.names.some((name) => /^(sasl|ssl|security)\./i.test(name))) return { protocol: "PLAINTEXT" }
    throw new PropertyProblem(
      "security.protocol: is missing, so the other security properties would be ignored: set SASL_SSL or SSL"
    )
  }
  return {
    protocol,
    ...(usesTls({ protocol }) ? { tls: tlsOf(properties) } : {}),
    ...(protocol.startsWith("SASL") ? { sasl: saslOf(properties) } : {})
  }
}
