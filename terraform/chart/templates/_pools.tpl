{{/*
A release has a main pool, whose name is empty, one more pool for each entry of `pools`, and a pool `group-NAME` for each entry of
`agentGroups`. The templates of a pool's objects take a context like the root context, in which `Values` includes the pool's own values
and `pool` is the pool's name. For an agent group, `Values.agentGroup` is its name.
*/}}

{{/* Renders the template `template` for each pool of `root`, as separate documents. */}}
{{- define "meridian.eachPool" -}}
{{- $root := .root }}
{{- $pools := deepCopy $root.Values.pools }}
{{- range $name, $group := $root.Values.agentGroups }}
{{- $_ := set $pools (printf "group-%s" $name) (merge (dict "agentGroup" $name "roles" (list "serve")) $group) }}
{{- end }}
{{- range $name := prepend (keys $pools | sortAlpha) "" }}
{{- $values := deepCopy $root.Values }}
{{- if $name }}
{{- $defaults := dict "replicas" 2 "autoscaling" (dict "enabled" false "minReplicas" 2) }}
{{- /* An agent group does not inherit `service`, whose annotations may claim the DNS name of the production agents. */}}
{{- $_ := set $values "service" (dict "type" "ClusterIP") }}
{{- $values = mergeOverwrite $values $defaults (deepCopy (get $pools $name)) }}
{{- else }}
{{- $_ := set $values "roles" (include "meridian.mainRoles" $root | fromJsonArray) }}
{{- end }}
{{- with include $.template (dict "Values" $values "Chart" $root.Chart "Release" $root.Release "pool" $name) | trim }}
---
{{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The roles of the main pool. By default, it has the roles that no other pool has. */}}
{{- define "meridian.mainRoles" -}}
{{- $roles := list "serve" "sequence" "background" "mirror" }}
{{- range .Values.pools }}{{ range .roles }}{{ $roles = without $roles . }}{{ end }}{{ end }}
{{- .Values.roles | default $roles | toJson }}
{{- end }}

{{/* Returns a non-empty string if the main pool serves clients. */}}
{{- define "meridian.isServing" -}}
{{- if has "serve" (include "meridian.mainRoles" . | fromJsonArray) }}true{{ end }}
{{- end }}

{{- define "meridian.poolName" -}}
{{- $suffix := empty .pool | ternary "" (printf "-%v" .pool) }}
{{- include "meridian.name" . | trunc (sub 52 (len $suffix) | int) | trimSuffix "-" }}{{ $suffix }}
{{- end }}

{{/* The main pool's selector cannot change in an upgrade. The pods of other pools have another name, so that it does not match them. */}}
{{- define "meridian.poolSelector" -}}
{{- if .pool -}}
app.kubernetes.io/name: {{ .Chart.Name }}-pool
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: {{ .pool | quote }}
{{- else -}}
{{ include "meridian.selector" . }}
{{- end }}
{{- end }}
