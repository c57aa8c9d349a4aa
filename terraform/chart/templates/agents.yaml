{{- /*
The pod template contains nothing from the topology, not even its ports. Agents apply a changed file themselves, one at a time across
all regions, and reject a file that would lose records. A rollout would do neither.
*/ -}}
{{- include "meridian.eachPool" (dict "root" . "template" "meridian.agents") }}

{{- define "meridian.agents" }}
{{- $hasZoneOfNode := include "meridian.zoneIsOfNode" . }}
{{- $isDeployment := eq .Values.kind "Deployment" }}
apiVersion: apps/v1
kind: {{ .Values.kind }}
{{ include "meridian.metadata" (dict "root" .) }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  {{- if $isDeployment }}
  strategy:
    type: RollingUpdate
    # With hostNetwork, a new pod may have to wait until an old pod releases its ports.
    rollingUpdate: { maxSurge: 1, maxUnavailable: {{ ternary 1 0 .Values.hostNetwork }} }
  {{- else }}
  serviceName: {{ include "meridian.poolName" . }}-agents
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels:
      {{- include "meridian.poolSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "meridian.poolSelector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "meridian.serviceAccount" . }}
      # Agents never call the Kubernetes API. Cloud workload identities mount their own tokens.
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $rule := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.nodes }}
        {{- if ne $rule "None" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          labelSelector:
            matchLabels:
              {{- include "meridian.poolSelector" $ | nindent 14 }}
          {{- if $isDeployment }}
          # The spread ignores the pods that a rollout is about to replace.
          matchLabelKeys: [pod-template-hash]
          {{- end }}
        {{- end }}
        {{- end }}
      containers:
        - name: agent
          {{- with .Values.image }}
          image: {{ printf "%s%s" .repository (empty .digest | ternary (printf ":%s" (.tag | default $.Chart.AppVersion)) (printf "@%s" .digest)) | quote }}
          imagePullPolicy: {{ .pullPolicy }}
          {{- end }}
          args:
            - agent
            - --config=/etc/meridian/topology.yaml
            - --region={{ .Values.region }}
            # Pods of different Kubernetes clusters can have the same name.
            - --name={{ .Values.region }}-$(POD_NAME)
            {{- if or .Values.zone $hasZoneOfNode }}
            - --zone={{ .Values.zone | default "$(NODE_ZONE)" }}
            {{- end }}
            {{- range $zone, $networks := .Values.subnets }}
            {{- range $networks }}
            - {{ printf "--subnet=%s=%s" $zone . | quote }}
            {{- end }}
            {{- end }}
            {{- range $zone, $networks := .Values.clientSubnets }}
            {{- range $networks }}
            - {{ printf "--client-subnet=%s=%s" $zone . | quote }}
            {{- end }}
            {{- end }}
            - {{ printf "--host=%s" .Values.listenHost | quote }}
            - {{ printf "--advertised-host=%s" .Values.advertisedHost | quote }}
            - --advertised-peer-host=$(POD_IP)
            - --peer-port={{ .Values.ports.peer }}
            - --http-port={{ .Values.ports.http }}
            - --log-format=json
            - --log-level={{ .Values.logLevel }}
            {{- /* With flags, an image of a version without agent groups fails instead of joining the production agents. */}}
            {{- with .Values.agentGroup }}
            - --group={{ . }}
            {{- end }}
            {{- if .Values.readOnly }}
            - --read-only
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            {{- $fields := dict "POD_NAME" "metadata.name" "POD_NAMESPACE" "metadata.namespace" "POD_IP" "status.podIP" "NODE_IP" "status.hostIP" }}
            {{- if $hasZoneOfNode }}
            {{- $_ := set $fields "NODE_ZONE" "metadata.labels['topology.kubernetes.io/zone']" }}
            {{- end }}
            {{- range $variable, $path := $fields }}
            - name: {{ $variable }}
              valueFrom:
                fieldRef: { fieldPath: {{ quote $path }} }
            {{- end }}
            {{- /* Unlike a flag, the variable lets an image of a version without roles start after a rollback. */}}
            {{- if lt (len .Values.roles) 4 }}
            - { name: MERIDIAN_ROLES, value: {{ join "," .Values.roles | quote }} }
            {{- end }}
            {{- range $variable, $from := .Values.secretEnv }}
            - name: {{ quote $variable }}
              valueFrom:
                secretKeyRef: { name: {{ quote $from.secret }}, key: {{ quote $from.key }} }
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - { name: peer, containerPort: {{ .Values.ports.peer }} }
            - { name: http, containerPort: {{ .Values.ports.http }} }
          # A rollout continues only after the new agent has started successfully. This also works in a drained region.
          startupProbe:
            httpGet: { port: http, path: /started }
            {{- toYaml .Values.startupProbe | nindent 12 }}
          # This does not use /ready. An agent that cannot serve records still directs clients to other agents, so it stays behind the
          # Service.
          readinessProbe:
            httpGet: { port: http, path: /started }
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          livenessProbe:
            httpGet: { port: http, path: /live }
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- range $field := list "resources" "securityContext" }}
          {{- with get $.Values $field }}
          {{- dict $field . | toYaml | nindent 10 }}
          {{- end }}
          {{- end }}
          # Whole directories are mounted, because Kubernetes never updates a file that is mounted with subPath.
          volumeMounts:
            - { name: topology, mountPath: /etc/meridian, readOnly: true }
            {{- range $index, $secret := .Values.secretMounts }}
            - { name: secret-{{ $index }}, mountPath: /run/secrets/{{ $secret }}, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: topology
          configMap: { name: {{ include "meridian.name" . }} }
        {{- range $index, $secret := .Values.secretMounts }}
        - name: secret-{{ $index }}
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 } # 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
