/** Goal: ACLs that a mirror creates or deletes are audited once, with the mirror as principal. Method: the trace of simulated agents. */
import { assert, it } from "vitest"
import { aclOf } from "../../samples/acls.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"

it("audits the ACLs that a mirror imports from its source", () => {
  const m = new ScriptedMirror({ mirrorOpenAccess: "old:write", hasAclMode: true })
  const trace = Object.assign(m.world.trace, { isOn: true })
  m.topic("orders")
  m.source.acls = [aclOf("Allow dev All Cluster kafka-cluster")]
  m.apply({ acls: { include: ["*"], cluster: true } })
  m.until("the ACL is created", () => m.state.security.acls.rows.size === 1)
  m.source.acls = []
  m.until("the ACL is deleted", () => m.state.security.acls.rows.size === 0)
  const audited = trace.lines.filter((line) => /Info: audit\.(create|delete)_acls/.test(line))
  assert.lengthOf(audited, 2)
  assert.match(audited[0]!, /audit.create_acls.*Mirror:.*User:dev/)
  assert.match(audited[1]!, /audit.delete_acls.*Mirror:.*User:dev/)
})
