/** Builds ACLs from one-line descriptions, and authorizers that need no log. */
import { Authorizer } from "#core/security/authorization/authorizer.ts"
import { DenialAudit } from "#core/security/authorization/denial-audit.ts"
import { aclKey } from "#core/security/rules/acl-codes.ts"
import { AclIndex } from "#core/security/rules/acl-index.ts"
import { type Acl } from "#core/security/rules/acl.ts"

/** Parses a line such as `Allow ann Read Topic orders [HOST]`. A name that ends in `+` is a prefix. */
export const aclOf = (line: string): Acl => {
  const [permissionType, user, operation, resourceType, name = "kafka-cluster", host = "*"] = line.split(" ")
  const pattern = { resourceName: name.replace(/\+$/, ""), patternType: name.endsWith("+") ? "Prefixed" : "Literal" }
  return { permissionType, principal: `User:${user}`, operation, resourceType, host, ...pattern } as Acl
}

/** Returns an authorizer with these ACLs. The clock of its denial audit never advances. */
export const authorizerOf = (mode: Authorizer["mode"], lines: ReadonlyArray<string> = []): Authorizer => {
  const index = new AclIndex()
  for (const line of lines) index.add(aclKey(aclOf(line)))
  const audit = new DenialAudit({ wallMs: () => 0, monotonicMs: () => 0, log: () => {} })
  return new Authorizer(mode, { index, superUsers: new Set(["User:admin"]), allowsWithoutAcl: false }, audit)
}
