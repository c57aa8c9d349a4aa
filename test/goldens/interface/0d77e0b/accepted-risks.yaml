# The emulation that is new in this release, and the settings with which its upgrade steps keep an earlier behavior.
cluster: playground
regions: [{ name: us-east-1 }, { name: us-west-2 }, { name: eu-west-1 }]
buckets:
  - { name: virginia, region: us-east-1, url: "file:virginia" }
  - { name: oregon, region: us-west-2, url: "file:oregon" }
  - { name: ireland, region: eu-west-1, url: "file:ireland" }
metadata: { url: "sqlite:metadata.db" }
emulation: realistic-cockroachdb
settings:
  acl.mode: enforce
  super.users: User:ANONYMOUS
  allow.anonymous.http: true
  allow.remote.anonymous.clients: true
  archive.enable: true
  flush.runs.per.second: 100000
  guest.listeners.auto.enable: false
  metadata.standby.remote: true
  mirror.allowed.secrets: "env:MIRROR_*,env:MIRROR_PASSWORD@kafka-1:9092+kafka-2:9092"
  mirror.open.access: "old:read"
  scrub.verify.interval.ms: 0
