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

{{/* The listeners that an agent in this region opens, starting with those for the region's own clients. */}}
{{- define "meridian.listeners" -}}
{{- $own := list }}
{{- $guests := list }}
{{- range (include "meridian.topology" . | fromJson).listeners }}
{{- if not .guests }}{{ $own = append $own . }}
{{- else if ne (toString .guests) $.Values.region }}{{ $guests = append $guests . }}
{{- end }}
{{- end }}
{{- concat ($own | default (list (dict "port" 9092))) $guests | toJson }}
{{- end }}

{{/* Returns a non-empty string if agents take their zone from their node's label. */}}
{{- define "meridian.zoneIsOfNode" -}}
{{- if and (not .Values.zone) (not .Values.subnets) (gt (len (include "meridian.zones" . | fromJsonArray)) 1) }}true{{ end }}
{{- end }}
