/**
 * Goal: a client's certificate gives the principal that it gives in Kafka.
 * Method: answers of Java 17's X500Principal and of Kafka 4.3's SslPrincipalMapper, kept in test/goldens/certificate-names.json.
 */
import { readFileSync } from "node:fs"
import { assert, it } from "vitest"
import { distinguishedName } from "#core/security/rules/distinguished-name.ts"
import { parseMappingRules } from "#core/security/rules/principal-mapping.ts"

const golden = JSON.parse(readFileSync(new URL("../../../goldens/certificate-names.json", import.meta.url), "utf8"))

it.each(golden.names)("the name %s is printed as by Java", (text, der) => {
  assert.equal(distinguishedName(Buffer.from(der, "hex")), text)
})

it("names in the obsolete string types keep their letters, which Java 17 loses", () => {
  for (const der of ["300e310c300a060355040314035a6feb", "3011310f300d06035504031e06005a006f00eb"]) {
    assert.equal(distinguishedName(Buffer.from(der, "hex")), "CN=Zoë")
  }
})

it.each(golden.mappings)("%s maps %s as in Kafka", (rules, subject, user) => {
  assert.strictEqual(parseMappingRules(rules)(subject) ?? null, user)
})

it.each([
  ["", /is not a rule/],
  ["DEFAULT,RULE:^CN=(.*)/$1", /"RULE:.*" is not a rule/],
  ["RULE:a/b/X", /is not a rule/],
  ["RULE:(a/b/", /invalid pattern/],
  ["RULE:(?!a).*/b/", /without lookaround/],
  ["RULE:(a)/${user}/", /no group for \$\{user\}/]
])("the rules %j are refused", (rules, problem) => {
  assert.match(parseMappingRules(rules), problem)
})
