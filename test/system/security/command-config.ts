/**
 * Commands connect to a cluster that has no plaintext listener, using keytool's key stores or SASL authentication. If
 * they cannot connect, they report why. A drill passes on the same cluster.
 */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { run, start, stop } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { build, bundle, freePorts } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const deadlineMs = 240_000

/** Creates key stores for an EC key and an RSA key, and a trust store, each as PKCS #12 and as JKS. */
const MAKE_STORES = `set -e
openssl req -x509 -newkey rsa:2048 -nodes -keyout rsa.key -out rsa.crt -subj /CN=client
cat rsa.crt >> p/tls/ca.crt
openssl pkcs12 -export -in rsa.crt -inkey rsa.key -name client -out rsa.p12 -passout pass:of-store
openssl pkcs12 -export -in p/tls/client.crt -inkey p/tls/client.key -certfile p/tls/ca.crt -name client -out ec.p12 -passout pass:of-store
for key in rsa ec; do
  keytool -importkeystore -srckeystore $key.p12 -srcstorepass of-store -srcalias client \\
    -destkeystore $key.jks -deststoretype JKS -deststorepass of-store -destkeypass of-key
done
cp ec.p12 with-secret.p12
keytool -genseckey -alias secret -keyalg AES -keysize 128 -keystore with-secret.p12 -storepass of-store
cp with-secret.p12 two-keys.p12
keytool -genkeypair -alias second -keyalg EC -dname CN=second -keystore two-keys.p12 -storepass of-store
keytool -importcert -noprompt -file p/tls/ca.crt -keystore trust.p12 -storepass of-store -storetype PKCS12
keytool -importcert -noprompt -file p/tls/ca.crt -keystore trust.jks -storepass of-store -storetype JKS`

const withStores = (key: string, format: string, password = "of-store"): string => `security.protocol=SSL
ssl.truststore.location=trust.${format}
ssl.truststore.password=of-store
ssl.keystore.location=${key}.${format}
ssl.keystore.password=${password}
ssl.key.password=of-key`

const TRUSTING = "security.protocol=SSL\nssl.ca.location=p/tls/ca.crt"

const withLogin = (user: string, password = "secret"): string => `security.protocol=SASL_SSL
ssl.truststore.location=trust.jks
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${password}";`

export const commandConfig: SystemTest = {
  name: "command-config: key stores, logins and a drill on a secured cluster",
  needs: ["kafka", "openssl", "meridian"],
  deadlineMs: 600_000,
  run: async ({ dir: cwd, onEnd }) => {
    await build()
    const [ssl, sasl, http] = [await freePorts(), await freePorts(), await freePorts()]
    const logFile = join(cwd, "playground.log")
    writeFileSync(logFile, "")
    const flags =
      `playground --dir p --port-base ${ssl} --http-port-base ${http} --listener SSL=${ssl} --listener SASL_SSL=${sasl} ` +
      "--setting ssl.client.auth=required --setting acl.mode=enforce --setting super.users=User:admin;User:CN=client"
    const playground = start(process.execPath, [bundle, ...flags.split(" ")], { cwd, logFile })
    onEnd(() => stop(playground))
    await until("the playground is ready", deadlineMs, () => /ready in/.test(readFileSync(logFile, "utf8")))
    await run("sh", ["-c", MAKE_STORES], { cwd, deadlineMs })
    for (const user of ["admin", "guest"]) {
      await run(process.execPath, [bundle, "users", "set", user, "--config", "p/topology.yaml"], {
        cwd,
        deadlineMs,
        input: "secret"
      })
    }
    const meridian = async (command: string, properties: string): Promise<string> => {
      writeFileSync(join(cwd, "client.properties"), properties)
      const args = [bundle, ...command.split(" "), "--command-config", "client.properties"]
      const { code, stdout, stderr } = await run(process.execPath, args, { cwd, deadlineMs, exitCodes: [0, 1, 2] })
      return `${code} ${String(stdout)}${stderr}`
    }
    const list = (port: number, properties: string) =>
      meridian(`mirror list --bootstrap-server 127.0.0.1:${port}`, properties)
    const answered = /^0 there are no mirrors/
    await until("agents trust the added certificate", deadlineMs, async () =>
      answered.test(await list(ssl, withStores("rsa", "p12")))
    )
    for (const [port, properties, expected] of [
      [ssl, withStores("rsa", "jks"), answered],
      [ssl, withStores("ec", "jks"), answered],
      [ssl, withStores("ec", "p12"), answered],
      [ssl, withStores("with-secret", "p12"), answered],
      [ssl, withStores("two-keys", "p12"), /^2 .*several private keys/],
      [ssl, withStores("ec", "p12", "wrong"), /^2 .*check ssl.keystore.password/],
      [ssl, withStores("ec", "jks", "wrong"), /^2 .*check ssl.keystore.password/],
      [ssl, "", /^1 .*needs --command-config/],
      [ssl, "security.protocol=SSL", /^1 .*not trusted.*ssl.truststore.location/],
      [ssl, TRUSTING, /^1 .*ssl.keystore.location/],
      [sasl, TRUSTING, /^1 .*requires authentication/],
      [sasl, withLogin("admin", "wrong"), /^1 .*rejected the authentication/],
      [sasl, withLogin("guest"), /^2 .*User:guest/]
    ] as const) {
      assert.match(await list(port, properties), expected)
    }
    const status = await meridian(`status --bootstrap-server 127.0.0.1:${sasl}`, withLogin("admin"))
    assert.match(status, /between agents: required, with the secret from the database/)
    const drill = "drill --dir p --kill-region eu-west-1 --for 10s"
    assert.match(await meridian(drill, ""), /^2 [^]*no PLAINTEXT listener/)
    assert.match(await meridian(drill, withLogin("admin")), /^0 /)
  }
}
