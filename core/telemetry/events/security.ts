/** Log events about authentication, authorization, certificates and secrets, and the audit log. */
import { info, warning } from "./event-spec.ts"

export const SECURITY_EVENTS = {
  "login.failed": warning("login failed"),
  "login.provider_keys_unavailable": warning(
    "could not read the identity provider's keys: the agent keeps the keys that it read before"
  ),
  "user.first_created": info("the first user, which the topology file defines, was created and can log in"),
  "user.first_delayed": warning("could not create the first user, which the topology file defines; retrying"),
  "user.first_skipped": info("this agent did not create the first user"),
  "user.other_credential_unchanged": warning(
    "only one of a user's two SCRAM credentials was changed or deleted: the password of the unchanged credential still works"
  ),
  "access.suspended": warning(
    "the agent refuses all requests: it is cut off from the cluster, so its passwords and ACLs may be outdated"
  ),
  "access.resumed": info("the agent is in contact with the cluster again, and accepts requests"),
  "acl.denied": warning("access denied"),
  "acl.would_be_denied": warning("access was allowed, but would be denied if ACLs were enforced"),
  "acl.not_enforced": warning("the cluster has ACLs, but this agent does not enforce them"),
  "acl.everyone_denied": warning(
    "ACLs are enforced, but there are no ACLs and no super users: every client is denied access"
  ),
  "certificate.renewed": info("the certificate was renewed: new connections use it"),
  "certificate.reloaded": info("the changed certificate files were loaded: new connections use them"),
  "certificate.problem": warning("a certificate needs attention"),
  "certificate.host_mismatch": warning(
    "the certificate does not cover an advertised host: clients that verify host names will reject it"
  ),
  "certificate.reverse_lookup_failed": warning(
    "reverse DNS lookup failed, so old Java clients may reject the certificate"
  ),
  "secret.reloaded": info("changed secrets are in use"),
  "secret.reload_failed": warning("could not reload a secret: the agent keeps the previous one"),
  "http.plaintext_refused": warning(
    "a client has sent credentials to the HTTP port without TLS: switch it to HTTPS, and rotate the token"
  ),
  "audit.create_topic": info("the agent is creating a topic"),
  "audit.delete_topic": info("the agent is deleting a topic"),
  "audit.create_partitions": info("the agent is creating partitions"),
  "audit.reassign_partitions": info("the agent is changing the replicas that a topic reports"),
  "audit.delete_records": info("the agent is deleting records"),
  "audit.delete_groups": info("the agent is deleting consumer groups"),
  "audit.delete_offsets": info("the agent is deleting committed offsets"),
  "audit.abort_transaction": info("the agent is aborting a transaction for an operator"),
  "audit.alter_configs": info("the agent is changing configs"),
  "audit.lower_durability": warning("the agent is changing a topic to a less durable placement"),
  "audit.alter_quotas": info("the agent is changing client quotas"),
  "audit.alter_credentials": info("a change of user credentials was submitted"),
  "audit.create_acls": info("the agent is creating ACLs"),
  "audit.delete_acls": info("the agent is deleting ACLs"),
  "audit.cluster_command": info("the agent is running a cluster command"),
  "audit.drill_started": warning("a drill makes a region unreachable for one application"),
  "audit.drill_ended": info("the drill for one application has ended"),
  "audit.last_direct_change": info(
    "credentials were changed directly in the metadata database: this event describes the most recent direct change"
  )
}
