/** Tests where the HTTP port shows client ids without a token: only to those who can get them from the Kafka port. */
import { assert, it } from "vitest"
import { showsClientsWithoutToken } from "#regions/topology/exposure.ts"
import { topology } from "../reports/status/overview/reported-cluster.ts"

it.each([
  ["a playground", "127.0.0.1", {}, [], true],
  ["a port beyond loopback", "0.0.0.0", { allowsRemoteAnonymous: true }, [], false],
  ["a port that accepts any host name", "127.0.0.1", { allowsAnonymousHttp: true }, [], false],
  ["a cluster with ACLs", "127.0.0.1", { aclMode: "enforce" }, [], false],
  ["a cluster whose clients authenticate", "127.0.0.1", {}, [{ name: "a", protocol: "SASL_SSL" }], false]
])("%s", (_, host, settings, listeners, expected) => {
  const changed = { ...topology, listeners, settings: { ...topology.settings, ...settings } }
  assert.strictEqual(showsClientsWithoutToken(changed, host), expected)
})
