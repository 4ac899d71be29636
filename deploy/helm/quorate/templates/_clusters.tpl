{{- /*
quorate.each renders a template once for each cluster. Its argument is the list of the root context and the template's name.
In the template, .Cluster is the cluster's name, and .Values has the cluster's entry merged into the values of the release.
Without the value clusters, the template is rendered once with the root context, in which .Cluster is empty.
*/}}
{{- define "quorate.each" }}
{{- $root := first . }}
{{- $template := last . }}
{{- range $entry := $root.Values.clusters }}
{{- $values := mergeOverwrite (deepCopy (omit $root.Values "clusters")) (deepCopy $entry) }}
{{- $_ := set $values "brokerName" (include "quorate.brokerName" (list $root $entry)) }}
{{- $_ := set $values "preferredPod" (int $entry.preferredPod) }}
{{- if and $root.Values.securityToken (not $entry.securityToken) }}
{{- $_ := set $values "securityToken" (printf "%s/%s" $entry.name $root.Values.securityToken | sha256sum) }}
{{- end }}
{{- $context := dict "Cluster" $entry.name "Values" $values "Release" $root.Release "Chart" $root.Chart }}
{{- with include $template $context | trim }}
---
{{ . }}
{{- end }}
{{- else }}
{{- include $template $root }}
{{- end }}
{{- end }}

{{- /* The broker name of a cluster. The argument is the list of the root context and the cluster's entry. */}}
{{- define "quorate.brokerName" }}
{{- $root := first . }}
{{- $entry := last . }}
{{- $entry.brokerName | default (printf "%s-%s" ($root.Values.brokerName | default $root.Release.Name) $entry.name) }}
{{- end }}

{{- /* quorate.checkClusters fails for the mistakes that the schema cannot express. */}}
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
{{- fail (printf "clusters: %s and %s have the same brokerName %s: bridges and metrics need different names" (get $brokers $broker) .name $broker) }}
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
