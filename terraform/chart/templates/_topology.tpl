{{/* Templates that read the topology and return JSON. The agents validate the fields that the chart does not read. */}}

{{- define "meridian.topology" -}}
{{- $topology := .Values.topology }}
{{- if not $topology }}
{{- fail "topology is missing: pass the topology file with --set-file topology=topology.yaml" }}
{{- end }}
{{- if kindIs "string" $topology }}
{{- if not (contains ":" $topology) }}
{{- fail "topology must be the text of the file, not its path: use --set-file topology=topology.yaml" }}
{{- end }}
{{- $topology = fromYaml $topology }}
{{- end }}
{{- if not (and $topology.cluster (kindIs "slice" $topology.regions) (kindIs "slice" $topology.buckets) $topology.metadata) }}
{{- fail "topology is not YAML with cluster, regions, buckets and metadata: run `meridian topology check` for details" }}
{{- end }}
{{- toJson $topology }}
{{- end }}

{{/* The entries of the regions in which this release may run, by name. A region with `agents: false` allows only background agents. */}}
{{- define "meridian.regions" -}}
{{- $regions := dict }}
{{- $isBackground := and (eq (join "," .Values.roles) "background") (not .Values.pools) (not .Values.agentGroups) }}
{{- range (include "meridian.topology" . | fromJson).regions }}
{{- if or $isBackground (dig "agents" true .) }}{{ $_ := set $regions (toString .name) . }}{{ end }}
{{- end }}
{{- toJson $regions }}
{{- end }}

{{/* The zones of this release's region. */}}
{{- define "meridian.zones" -}}
{{- dig .Values.region "zones" list (include "meridian.regions" . | fromJson) | toStrings | toJson }}
{{- end }}

{{/* The value of the setting .name in lower case, or an empty string. A flag overrides a variable, which overrides the topology. */}}
{{- define "meridian.setting" -}}
{{- $value := dig .name "" ((include "meridian.topology" .root | fromJson).settings | default dict) }}
{{- range .root.Values.extraEnv }}
{{- if eq .name (printf "MERIDIAN_SETTING_%s" ($.name | upper | replace "." "_")) }}{{ $value = .value }}{{ end }}
{{- end }}
{{- range .root.Values.extraArgs }}
{{- $written := trimPrefix "--setting=" (toString .) }}
{{- if hasPrefix (printf "%s=" $.name) $written }}{{ $value = trimPrefix (printf "%s=" $.name) $written }}{{ end }}
{{- end }}
{{- toString $value | lower }}
{{- end }}

{{/*
The listeners that an agent in this region opens, starting with those for the region's own clients. The ports of automatic guest listeners
follow guestPortOffset in regions/topology/listeners.ts.
*/}}
{{- define "meridian.listeners" -}}
{{- $topology := include "meridian.topology" . | fromJson }}
{{- $own := list }}
{{- $guests := list }}
{{- $declared := dict }}
{{- range $topology.listeners }}
{{- if not .guests }}{{ $own = append $own . }}
{{- else if ne (toString .guests) $.Values.region }}
{{- $guests = append $guests . }}
{{- $_ := set $declared (printf "%v %s" .guests (.protocol | default "PLAINTEXT")) true }}
{{- end }}
{{- end }}
{{- $own = $own | default (list (dict "port" 9092)) }}
{{- $served := list }}
{{- range $topology.regions }}{{ if dig "agents" true . }}{{ $served = append $served (toString .name) }}{{ end }}{{ end }}
{{- if and (has .Values.region $served) (ne (include "meridian.setting" (dict "root" . "name" "guest.listeners.auto.enable")) "false") }}
{{- range $listener := $own }}
{{- $protocol := $listener.protocol | default "PLAINTEXT" }}
{{- range without $served $.Values.region }}
{{- if not (hasKey $declared (printf "%s %s" . $protocol)) }}
{{- $port := add (int $listener.port) 100 (mul 10 (mod (adler32sum . | int64) 79)) }}
{{- $guests = append $guests (dict "port" $port "protocol" $protocol "guests" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- concat $own $guests | toJson }}
{{- end }}

{{/* Returns a non-empty string if agents take their zone from their node's label. */}}
{{- define "meridian.zoneIsOfNode" -}}
{{- if and (not .Values.zone) (not .Values.subnets) (gt (len (include "meridian.zones" . | fromJsonArray)) 1) }}true{{ end }}
{{- end }}
