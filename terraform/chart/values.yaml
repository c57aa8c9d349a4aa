# README.md explains each value. `region`, `topology` and `image.repository` have no default.

region: ""
# The topology file, the same in all regions: --set-file topology=topology.yaml
topology: null

image:
  repository: ""
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# For ${env:NAME} in the topology:  NAME: { secret: orders, key: password }
secretEnv: {}
# Names of Secrets, for ${file:/run/secrets/SECRET/KEY} and for certificates
secretMounts: []

zone: ""
# ZONE: [CIDR, …]
subnets: {}
clientSubnets: {}

advertisedHost: $(POD_IP)
listenHost: 0.0.0.0
hostNetwork: false
ports:
  peer: 7092
  http: 8080

kind: Deployment
replicas: 3
autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 12
  targetCPUUtilizationPercentage: 60
  behavior:
    # Removing an agent moves its clients and discards its cache, so scale down slowly.
    scaleDown:
      stabilizationWindowSeconds: 900
      policies: [{ type: Pods, value: 1, periodSeconds: 300 }]

# An agent starts a worker thread for each core that it can use, and derives its budgets from its memory limit.
resources:
  requests: { cpu: "1", memory: 2Gi }
  limits: { memory: 2Gi }

# The roles of the agents above. By default they have the roles that no pool has.
roles: []
# NAME: { roles: [sequence], replicas: 2, resources: …, autoscaling: … }
pools: {}
# NAME: { readOnly: true, replicas: 2, resources: …, autoscaling: …, service: … }
agentGroups: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
spread:
  zones: ScheduleAnyway
  nodes: ScheduleAnyway
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

startupProbe: { periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300 }
readinessProbe: { periodSeconds: 5, timeoutSeconds: 3, failureThreshold: 2 }
livenessProbe: { periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 4 }
minReadySeconds: 10
terminationGracePeriodSeconds: 30

service:
  type: ClusterIP
  annotations: {}
  # Local preserves the clients' addresses at a NodePort or LoadBalancer.
  externalTrafficPolicy: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

serviceAccount:
  create: true
  name: ""
  annotations: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

networkPolicy:
  enabled: false
  clients: []
  agents: []
  monitoring: []
  egress: []

serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  # { secret: orders, key: http-token }
  token: {}
  # { ca: { secret: { name: orders-ca, key: ca.crt } }, serverName: kafka.example.com }
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
  without: []
dashboards:
  enabled: false
  labels: { grafana_dashboard: "1" }
  annotations: {}

logLevel: info
podLabels: {}
podAnnotations: {}
extraArgs: []
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
fullnameOverride: ""
