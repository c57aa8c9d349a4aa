{{- /* Rejects values with which agents would not start, or would silently misbehave. This template renders nothing. */ -}}
{{- $topology := include "meridian.topology" . | fromJson }}
{{- $regions := include "meridian.regions" . | fromJson }}
{{- $zones := include "meridian.zones" . | fromJsonArray }}
{{- $hasZoneOfNode := include "meridian.zoneIsOfNode" . }}
{{- $listeners := include "meridian.listeners" . | fromJsonArray }}
{{- $kubernetes := .Capabilities.KubeVersion.Version }}

{{- with .Values }}
{{- if not (hasKey $regions .region) }}
{{- fail (printf "region is %q: set it to a region of the topology that has agents (%s)" .region (keys $regions | sortAlpha | join ", ")) }}
{{- end }}
{{- if not .image.repository }}
{{- fail "image.repository is missing: build terraform/image, push it to your registry, and set image.repository" }}
{{- end }}
{{- if regexMatch "[:@][^/]*$" .image.repository }}
{{- fail "image.repository has a tag or digest: move it to image.tag or image.digest" }}
{{- end }}

{{- range without (keys $topology) "cluster" "regions" "buckets" "bucketSets" "metadata" "listeners" "security" "settings" }}
{{- fail (printf "the topology has the unknown field %s: run `meridian topology check` to find other errors" .) }}
{{- end }}
{{- if regexMatch "^(sqlite|memory):" (toString $topology.metadata.url) }}
{{- fail "metadata.url in the topology is a database that only one pod could use: use a postgres:// URL" }}
{{- end }}
{{- range $topology.buckets }}
{{- if or (hasPrefix "memory:" (toString .url)) (and (hasPrefix "file:" (toString .url)) (not $.Values.extraVolumeMounts)) }}
{{- fail (printf "bucket %v of the topology would be lost with its pod: use s3://, gs:// or az://, or mount a shared volume with extraVolumeMounts" .name) }}
{{- end }}
{{- end }}

{{- $variables := concat (list "POD_NAME" "POD_NAMESPACE" "POD_IP" "NODE_IP") (keys .secretEnv) }}
{{- range .extraEnv }}{{ $variables = append $variables .name }}{{ end }}
{{- range regexFindAll "\\$\\{env:[^}]+" (toJson $topology) -1 }}
{{- $name := trimPrefix "${env:" . }}
{{- if not (or $.Values.extraEnvFrom (has $name $variables)) }}
{{- fail (printf "the topology refers to ${env:%s}, which is not set in the pods: add secretEnv.%s with secret and key" $name $name) }}
{{- end }}
{{- end }}
{{- range regexFindAll "/run/secrets/[^/\"}]+/" (toJson $topology) -1 }}
{{- if not (or $.Values.extraVolumeMounts (has (base .) $.Values.secretMounts)) }}
{{- fail (printf "the topology refers to a file in %s, which is not mounted in the pods: add %s to secretMounts" . (base .)) }}
{{- end }}
{{- end }}

{{- if and .zone .subnets }}
{{- fail "zone and subnets both determine an agent's zone: set only one of them" }}
{{- end }}
{{- range append (keys .subnets (.clientSubnets | default dict)) .zone | compact }}
{{- if not (has . $zones) }}
{{- fail (printf "%s is not a zone of %s: the topology lists [%s]" . $.Values.region (join ", " $zones)) }}
{{- end }}
{{- end }}
{{- if and $hasZoneOfNode (semverCompare "<1.35.0-0" $kubernetes) }}
{{- fail (printf "%s has several zones, and Kubernetes %s does not expose a pod's zone to it (1.35 does): set subnets, or set zone and install one release per zone" .region $kubernetes) }}
{{- end }}

{{- $ports := list (int .ports.peer) (int .ports.http) }}
{{- range $listeners }}{{ $ports = append $ports (int .port) }}{{ end }}
{{- if ne (len $ports) (len (uniq $ports)) }}
{{- fail (printf "ports.peer, ports.http and the topology's listeners must use different ports, but they use %s" (join ", " $ports)) }}
{{- end }}
{{- /* These rules are those of regions/topology/exposure.ts. The settings in extraEnvFrom are unknown, so agents check them alone. */}}
{{- if not .extraEnvFrom }}
{{- $settings := dict }}
{{- range list "acl.mode" "ssl.client.auth" "allow.remote.anonymous.clients" "allow.anonymous.http" "allow.plaintext.http" }}
{{- $_ := set $settings . (include "meridian.setting" (dict "root" $ "name" .)) }}
{{- end }}
{{- $isAnonymous := false }}
{{- range $listeners }}
{{- $protocol := .protocol | default "PLAINTEXT" }}
{{- if or (eq $protocol "PLAINTEXT") (and (eq $protocol "SSL") (ne (get $settings "ssl.client.auth") "required")) }}{{ $isAnonymous = true }}{{ end }}
{{- end }}
{{- if and $isAnonymous (ne (get $settings "allow.remote.anonymous.clients") "true") }}
{{- fail "agents would accept clients without authentication: use only listeners with SASL or required client certificates, or add `allow.remote.anonymous.clients: true` to the topology's settings" }}
{{- end }}
{{- $isHttpChosen := or (dig "security" "http" "token" "" $topology) (eq (get $settings "allow.anonymous.http") "true") }}
{{- if and (not $isHttpChosen) (or (not $isAnonymous) (eq (get $settings "acl.mode") "enforce")) }}
{{- fail "the HTTP port would show the names of topics and groups to anyone: add security.http.token, or add `allow.anonymous.http: true` to the topology's settings" }}
{{- end }}
{{- if and (dig "security" "http" "token" "" $topology) (not (dig "security" "tls" "" $topology)) (ne (get $settings "allow.plaintext.http") "true") }}
{{- fail "the HTTP token would be sent in plaintext: add security.tls, or add `allow.plaintext.http: true` to the topology's settings (while pods of 0.5.0 run, add --setting=allow.plaintext.http=true to extraArgs instead)" }}
{{- end }}
{{- end }}
{{- if not (contains "$(" .advertisedHost) }}
{{- fail "advertisedHost is the same for all agents: include $(POD_IP), $(POD_NAME) or $(NODE_IP)" }}
{{- end }}
{{- range regexFindAll "\\$\\([^)]*" .advertisedHost -1 }}
{{- if not (or $.Values.extraEnvFrom (has (trimPrefix "$(" .) $variables)) }}
{{- fail (printf "advertisedHost has %s), which is not set in the pods: use $(POD_IP), $(POD_NAME), $(POD_NAMESPACE) or $(NODE_IP)" .) }}
{{- end }}
{{- end }}
{{- if regexMatch "^(127\\.|::1$|localhost$)" .listenHost }}
{{- fail "listenHost is loopback, which neither probes nor clients can reach: use 0.0.0.0 or ::" }}
{{- end }}
{{- if lt (int .terminationGracePeriodSeconds) 10 }}
{{- fail "terminationGracePeriodSeconds must be at least 10: an agent needs that long to redirect its clients" }}
{{- end }}

{{- if and (eq .kind "StatefulSet") (contains "-agents." .advertisedHost) }}
{{- range $field := list "pools" "agentGroups" }}
{{- range $name, $pool := get $.Values $field }}
{{- if not $pool.advertisedHost }}
{{- fail (printf "advertisedHost names the headless Service of the main pool, but %s has its own: set %s.%s.advertisedHost" $name $field $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "meridian.eachPool" (dict "root" $ "template" "meridian.checkPool") }}

{{- if and .networkPolicy.enabled (gt (len $regions) 1) (not .networkPolicy.agents) }}
{{- fail "networkPolicy would lock out the agents of other regions: list the networks of their pods and of their nodes in networkPolicy.agents" }}
{{- end }}
{{- if and .networkPolicy.enabled .serviceMonitor.enabled (not .networkPolicy.monitoring) }}
{{- fail "networkPolicy would lock out Prometheus: list its pods in networkPolicy.monitoring" }}
{{- end }}
{{- if and .serviceMonitor.enabled (dig "security" "http" "token" "" $topology) (not .serviceMonitor.token) }}
{{- fail "the topology has security.http.token, which Prometheus needs: set serviceMonitor.token with secret and key" }}
{{- end }}
{{- if and (or .prometheusRule.enabled .dashboards.enabled) (not ($.Files.Get "dashboards/rules.yaml")) }}
{{- fail "the chart's dashboards folder is a link to ../dashboards, which this copy lacks: copy that folder too, or use `helm package`" }}
{{- end }}
{{- end }}

{{- define "meridian.checkPool" }}
{{- $path := empty .pool | ternary "" (printf "pools.%s." .pool) }}
{{- with .Values.agentGroup }}{{ $path = printf "agentGroups.%s." . }}{{ end }}
{{- with .Values }}
{{- if .autoscaling.enabled }}
{{- if gt (int .autoscaling.minReplicas) (int .autoscaling.maxReplicas) }}
{{- fail (printf "%sautoscaling.minReplicas is above %sautoscaling.maxReplicas" $path $path) }}
{{- end }}
{{- if not (dig "requests" "cpu" "" (.resources | default dict)) }}
{{- fail (printf "autoscaling computes utilization from %sresources.requests.cpu: set it" $path) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
