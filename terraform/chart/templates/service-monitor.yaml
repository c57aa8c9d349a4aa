{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "meridian.metadata" (dict "root" . "labels" .Values.serviceMonitor.labels) }}
spec:
  selector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
      app.kubernetes.io/component: agents
  endpoints:
    - port: http
      interval: {{ .Values.serviceMonitor.interval }}
      # Keep the `region` and `zone` labels that the agents report.
      honorLabels: true
      # Dashboards and alerts treat each job as one cluster, regardless of the names of its releases.
      relabelings:
        - { action: replace, targetLabel: job, replacement: meridian-{{ (include "meridian.topology" . | fromJson).cluster }} }
      {{- with include "meridian.scrapeTls" . }}
      scheme: https
      tlsConfig: {{ . }}
      {{- end }}
      {{- with .Values.serviceMonitor.token }}
      authorization:
        credentials: { name: {{ quote .secret }}, key: {{ quote .key }} }
      {{- end }}
{{- end }}

{{- /* The tlsConfig as JSON, if Prometheus uses TLS. An issuer's certificates cover the pod's address, which Prometheus verifies. */}}
{{- define "meridian.scrapeTls" -}}
{{- $security := (include "meridian.topology" . | fromJson).security | default dict }}
{{- $allowsPlaintext := eq (include "meridian.setting" (dict "root" . "name" "allow.plaintext.http")) "true" }}
{{- if .Values.serviceMonitor.tlsConfig }}
{{- toJson .Values.serviceMonitor.tlsConfig }}
{{- else if and $security.tls $security.http (not $allowsPlaintext) }}
{{- $issuer := dig "tls" "issuer" "certificate" "" $security }}
{{- $ca := get .Values.secretEnv (regexFind "^\\$\\{env:[^}]+" $issuer | trimPrefix "${env:") }}
{{- range .Values.secretMounts }}
{{- if eq (dir $issuer) (printf "/run/secrets/%s" .) }}{{ $ca = dict "secret" . "key" (base $issuer) }}{{ end }}
{{- end }}
{{- if not $ca }}
{{- fail "Prometheus must verify the agents' certificate before it sends the token: set serviceMonitor.tlsConfig with ca and serverName" }}
{{- end }}
{{- dict "ca" (dict "secret" (dict "name" $ca.secret "key" $ca.key)) | toJson }}
{{- end }}
{{- end }}
