{{- /*
Helm creates the objects one at a time, so a value that Kubernetes refuses would leave half a release.
These checks and values.schema.json refuse such values first.
*/}}

{{- /* quorate.checkValues checks one cluster. */}}
{{- define "quorate.checkValues" }}
{{- $name := include "quorate.name" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" $name) }}
{{- fail (printf "the release name %s gives the invalid Service name %s: start with a letter, and use only a-z, 0-9 and single hyphens" .Release.Name $name) }}
{{- end }}
{{- if not (and .Values.persistence.size .Values.image.repository) }}
{{- fail "persistence.size and image.repository must be set" }}
{{- end }}
{{- $restrictions := include "quorate.restrictions" .Values | fromJsonArray }}
{{- if and .Values.securityToken (not (has "securityToken" $restrictions)) }}
{{- fail "env.QUORATE_SECURITY_TOKEN is empty, and would replace securityToken: remove one of them" }}
{{- end }}
{{- if and (or .Values.users .Values.usersSecret .Values.broker) (include "quorate.replacesConfig" .Values.env) (not (has "env.QUORATE_CONFIG" $restrictions)) }}
{{- fail "env.QUORATE_CONFIG is empty, so the pods would ignore users, usersSecret and broker: remove the variable, or those values" }}
{{- end }}
{{- $resources := .Values.resources | default dict }}
{{- range $kind, $limit := $resources.limits }}
{{- $request := get ($resources.requests | default dict) $kind }}
{{- if and $limit $request (gt (include "quorate.amount" $request | float64) (include "quorate.amount" $limit | float64)) }}
{{- fail (printf "resources: the %s request of %s is %s, which exceeds its limit of %s" $kind $name (include "quorate.text" $request) (include "quorate.text" $limit)) }}
{{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and (eq (int $.Values.replicas) 1) (gt (int .spec.replicas) 1) }}
{{- fail (printf "replicas: %s has %d pods, and one pod would have no quorum: use 3 or 5. To undo an unfinished resize from one pod, scale the StatefulSet to 1 first" $name (int .spec.replicas)) }}
{{- end }}
{{- /* A StatefulSet without this annotation can list a replaced variable twice. A patch that removes one entry removes both. */}}
{{- if not (hasKey (.metadata.annotations | default dict) "quorate/unique-env") }}
{{- $names := list }}
{{- range (first .spec.template.spec.containers).env }}{{ $names = append $names .name }}{{ end }}
{{- range include "quorate.env" $ | fromYamlArray }}
{{- if or (hasKey ($.Values.env | default dict) .name) (gt (sub (len $names) (len (without $names .name))) 1) }}
{{- fail (printf "env: Kubernetes could drop %s in this upgrade. Run this command, and repeat the upgrade. The pods keep running.\n\nkubectl -n %s delete statefulset %s --cascade=orphan\n" .name $.Release.Namespace $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- $growth := subf (include "quorate.amount" $.Values.persistence.size) (include "quorate.amount" $size) }}
{{- if ne ($claim.storageClassName | default "") ($.Values.persistence.storageClass | default "") }}
{{- fail (printf "persistence.storageClass: the volumes of %s cannot change their class from %q" $name ($claim.storageClassName | default "")) }}
{{- else if le $growth -1.0 }}
{{- fail (printf "persistence.size: the volumes of %s have %s, and cannot shrink" $name $size) }}
{{- else if ge $growth 1.0 }}
{{- $claims := list }}
{{- range until (int .spec.replicas) }}{{ $claims = append $claims (printf "data-%s-%d" $name .) }}{{ end }}
{{- $kubectl := printf "kubectl -n %s" $.Release.Namespace }}
{{- $patch := printf `%s patch pvc %s -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'` $kubectl (join " " $claims) $.Values.persistence.size }}
{{- fail (printf "persistence.size: the volumes of %s have %s. Run this command to grow them, and repeat the upgrade. The pods keep running.\n\n%s && %s delete statefulset %s --cascade=orphan\n" $name $size $patch $kubectl $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
quorate.checkRestart refuses an upgrade that would restart a ready pod while a pod with a lower ordinal is down, unless the policies
of restarts.yaml are in place to delay that restart. The argument is the list of the context and the checksum of the new pod template.
*/}}
{{- define "quorate.checkRestart" }}
{{- $context := first . }}
{{- $name := include "quorate.name" $context }}
{{- $namespace := $context.Release.Namespace }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $restarts := and $set (ne (dig "metadata" "annotations" "quorate/pod" "" $set) (last .)) (ne (dig "spec" "updateStrategy" "type" "" $set) "OnDelete") }}
{{- $policy := include "quorate.policy" $context }}
{{- if and $restarts (not (and $policy (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" (print "pod." $policy)))) }}
{{- $down := "" }}
{{- range until (int $set.spec.replicas) }}
{{- $podName := printf "%s-%d" $name . }}
{{- $pod := lookup "v1" "Pod" $namespace $podName }}
{{- $ready := false }}
{{- range dig "status" "conditions" list $pod }}{{ if and (eq .type "Ready") (eq .status "True") }}{{ $ready = not $pod.metadata.deletionTimestamp }}{{ end }}{{ end }}
{{- if not $ready }}{{ $down = $podName }}
{{- else if $down }}
{{- $patch := `{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}` }}
{{- fail (printf "this upgrade would restart %s while %s is not ready: wait until all pods are ready. If that pod needs this upgrade, run this command, repeat the upgrade, and delete the pods one at a time, beginning with that pod. Then set the type back to RollingUpdate.\n\nkubectl -n %s patch statefulset %s -p '%s'\n" $podName $down $namespace $name $patch) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
quorate.checkKept refuses an upgrade that would open a cluster, hide its store or reset the limits of its bin. With any --set or
--values, Helm drops all earlier values. The check depends on the ConfigMap, because the StatefulSet is deleted to grow the volumes.
*/}}
{{- define "quorate.checkKept" }}
{{- $name := include "quorate.name" . }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $recorded := .metadata.annotations | default dict }}
{{- $xml := get (.data | default dict) "activemq.xml" }}
{{- $store := get $recorded "quorate/store" }}
{{- $env := dict }}
{{- range regexFindAll `\w+` (get $recorded "quorate/env") -1 }}{{ $_ := set $env . "unknown" }}{{ end }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}{{/* the ConfigMap may lack the annotations */}}
{{- range (first .spec.template.spec.containers).env }}{{ if not .valueFrom }}{{ $_ := set $env .name (.value | default "") }}{{ end }}{{ end }}
{{- $store = $store | default (include "quorate.store" $env) }}
{{- end }}
{{- $old := dict "broker" $xml "env" $env "service" (lookup "v1" "Service" $.Release.Namespace $name).metadata }}
{{- $lost := get $recorded "quorate/restrictions" | default (include "quorate.restrictions" $old) | fromJsonArray }}
{{- $lost = concat $lost (include "quorate.limits" $old | fromJsonArray) }}
{{- range concat (include "quorate.clusterRestrictions" $ | fromJsonArray) (include "quorate.limits" $.Values | fromJsonArray) }}{{ $lost = without $lost . }}{{ end }}
{{- if and $store (ne $store (include "quorate.store" $.Values.env)) }}{{ $lost = append $lost (print "store directory " $store) }}{{ end }}
{{- /* If the chart's own Secret does not exist, the current logins come from usersSecret. */}}
{{- if and $.Values.users (not $.Values.usersSecret) (contains `<jaasAuthenticationPlugin configuration="activemq"/>` $xml) (not (lookup "v1" "Secret" $.Release.Namespace (include "quorate.users" $))) }}{{ $lost = append $lost "usersSecret" }}{{ end }}
{{- if $lost }}
{{- fail (printf "this upgrade would remove settings of %s (%s): pass all values again, and do not replace the configuration file with env.QUORATE_CONFIG. To remove the settings, run this command, and repeat the upgrade at once. The pods keep running.\n\nkubectl -n %s delete configmap %s\n" $name (join ", " $lost) $.Release.Namespace $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
quorate.checkInherited refuses an entry of clusters that drops an access restriction of the release. An entry may replace a
restriction with its own. The argument is the list of the release's values and the cluster's merged values.
*/}}
{{- define "quorate.checkInherited" }}
{{- $cluster := last . }}
{{- $lost := include "quorate.restrictions" (first .) | fromJsonArray }}
{{- range include "quorate.restrictions" $cluster | fromJsonArray }}{{ $lost = without $lost . }}{{ end }}
{{- if $lost }}
{{- fail (printf "clusters: the entry %s drops access restrictions of the release (%s), because its values replace those of the release: repeat the restrictions in the entry, or move them from the release to the entries that need them" $cluster.name (join ", " $lost)) }}
{{- end }}
{{- end }}

{{- /*
The names of the settings that restrict access, as a JSON list. The argument is a map of values. Settings that can replace each
other share a name. The ConfigMap records the names for the next upgrade, so a later chart must keep them.
*/}}
{{- define "quorate.restrictions" }}
{{- $xml := regexReplaceAll "(?s)<!--.*?-->" (.broker | default "") "" }}
{{- $found := list }}
{{- if or .users .usersSecret (contains "AuthenticationPlugin" $xml) }}{{ $found = list "client logins" "console logins" }}{{ end }}
{{- $found = concat $found (regexFindAll `[aA]uthorizationPlugin|tempDestinationAuthorizationEntry|sslContext|crlPath|needClientAuth|allowList|denyList|allowedOrigins|enabledProtocols|enabledCipherSuites|populateJMSXUserID|rejectDurableConsumers|max\w+PerUser` $xml -1) }}
{{- if include "quorate.replacesConfig" .env }}{{/* the other file may use the files in /conf, or ignore them */}}
{{- $mounted := $found }}
{{- $found = list }}
{{- if include "quorate.text" .env.QUORATE_CONFIG | trim }}
{{- $found = list "env.QUORATE_CONFIG" }}
{{- range $mounted }}{{ $found = append $found (print . " in /conf") }}{{ end }}
{{- end }}
{{- end }}
{{- $token := true }}
{{- range $name, $value := .env }}
{{- $text := include "quorate.text" $value | trim }}
{{- if kindIs "invalid" $value }}
{{- else if eq $name "QUORATE_SECURITY_TOKEN" }}{{ $token = $text }}
{{- else if or (not $text) (has (print $name "=" $text) (list "QUORATE_CONSOLE=0.0.0.0:8161" "QUORATE_PLAIN_LINKS=true")) }}
{{- else if hasSuffix "_OPTS" $name }}
{{- $found = concat $found (regexFindAll `-D(java\.security|javax\.net\.ssl|jdk\.(tls|certpath)|jetty\.host|jolokia\.conf)[\w.]*` $text -1) }}
{{- else if eq $name "ACTIVEMQ_CONNECTION_PASSWORD" }}{{ $found = append $found "client logins" }}
{{- else if regexMatch "^ACTIVEMQ_WEB_(ADMIN_)?PASSWORD$" $name }}{{ $found = append $found "console logins" }}
{{- else if regexMatch "^QUORATE_(OPENWIRE|STOMP|AMQP|MQTT|BIND|SOCKET|CERTIFICATE_NAME|PLAIN_LINKS|CONSOLE.*|ZK_PASSWORD|ZK_SECURE|.*_PER_USER)$" $name }}
{{- $found = append $found (print "env." $name) }}
{{- end }}
{{- end }}
{{- if $token }}{{ $found = append $found "securityToken" }}{{ end }}
{{- range $name, $value := (.service | default dict).annotations }}
{{- if and (not (has (include "quorate.text" $value) (list "" "false" "internet-facing"))) (regexMatch "internal|source-ranges|security-groups|allowed|load-balancer-(scheme|type)" $name) }}
{{- $found = append $found (print "service.annotations." $name) }}
{{- end }}
{{- end }}
{{- $found | uniq | toJson }}
{{- end }}

{{- /* The names of the limits that are set for the store and its bin, as a JSON list. The argument is a map of values. */}}
{{- define "quorate.limits" }}
{{- $found := list }}
{{- if not (include "quorate.replacesConfig" .env) }}
{{- $found = regexFindAll `\b(binTime|binLimit|storeUsage)\b` (regexReplaceAll "(?s)<!--.*?-->" (.broker | default "") "") -1 }}
{{- end }}
{{- range $name, $limit := dict "QUORATE_BIN_TIME" "binTime" "QUORATE_BIN_LIMIT" "binLimit" "QUORATE_STORE_USAGE" "storeUsage" }}
{{- if include "quorate.text" (get ($.env | default dict) $name) }}{{ $found = append $found $limit }}{{ end }}
{{- end }}
{{- $found | uniq | toJson }}
{{- end }}

{{- /* Not empty if a node does not start from the chart's activemq.xml. The argument is a map of its environment variables. */}}
{{- define "quorate.replacesConfig" }}
{{- $file := (. | default dict).QUORATE_CONFIG }}
{{- if not (or (kindIs "invalid" $file) (eq (toString $file | trim) "/conf/activemq.xml")) }}true{{ end }}
{{- end }}

{{- /* The store directory of a node. The argument is a map of its environment variables. */}}
{{- define "quorate.store" }}
{{- $env := . | default dict }}
{{- $env.QUORATE_STORE | default (print ($env.QUORATE_DATA | default "/data") "/store") | toString | clean }}
{{- end }}

{{- /* A Kubernetes quantity, such as 500m or 20Gi, as a number. */}}
{{- define "quorate.amount" }}
{{- $text := include "quorate.text" . }}
{{- $unit := regexFind "[a-zA-Z]+$" $text }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- mulf (trimSuffix $unit $text) (get $units $unit) }}
{{- end }}

{{- /* quorate.checkClusters checks the list of clusters. */}}
{{- define "quorate.checkClusters" }}
{{- $release := include "quorate.releaseName" . }}
{{- if and .Values.clusters (lookup "apps/v1" "StatefulSet" .Release.Namespace $release) }}
{{- fail (printf "clusters: this upgrade would remove the running cluster %s: install the additional clusters as a new release" $release) }}
{{- end }}
{{- $kept := list $release }}
{{- range .Values.clusters }}
{{- $kept = append $kept (printf "%s-%s" $release .name) }}
{{- end }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "quorate") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (not (has .metadata.name $kept)) }}
{{- fail (printf "clusters: this upgrade would remove the running cluster %s: pass the whole list of clusters, or delete that StatefulSet first" .metadata.name) }}
{{- end }}
{{- end }}
{{- $names := dict }}
{{- $brokers := dict }}
{{- range .Values.clusters }}
{{- $broker := include "quorate.brokerName" (list $ .) }}
{{- $replicas := int (.replicas | default $.Values.replicas) }}
{{- if hasKey $names .name }}
{{- fail (printf "clusters: the name %s is used twice" .name) }}
{{- else if hasKey $brokers $broker }}
{{- fail (printf "clusters: %s and %s have the same brokerName %s: metrics need different names" (get $brokers $broker) .name $broker) }}
{{- else if hasSuffix "-nodes" .name }}
{{- fail (printf "clusters: the name %s ends in -nodes, which is reserved for the headless Services" .name) }}
{{- else if gt (len (printf "%s-%s" $release .name)) 52 }}
{{- fail (printf "clusters: %s-%s is longer than 52 characters, the limit for a StatefulSet: shorten the name of the cluster or the release" $release .name) }}
{{- else if ge (int .preferredPod) $replicas }}
{{- fail (printf "clusters: preferredPod of %s is %d, but its pods are 0 to %d" .name (int .preferredPod) (sub $replicas 1)) }}
{{- else if or (hasKey ($.Values.env | default dict) "QUORATE_PREFERRED") (hasKey (.env | default dict) "QUORATE_PREFERRED") }}
{{- fail (printf "clusters: the env of %s has QUORATE_PREFERRED, which the chart sets: use preferredPod" .name) }}
{{- end }}
{{- $_ := set $names .name true }}
{{- $_ := set $brokers $broker .name }}
{{- end }}
{{- end }}
