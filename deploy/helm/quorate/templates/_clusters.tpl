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
{{- include "quorate.checkInherited" (list $root.Values $values) }}
{{- $_ := set $values "brokerName" (include "quorate.brokerName" (list $root $entry)) }}
{{- $_ := set $values "preferredPod" (int $entry.preferredPod) }}
{{- if and $root.Values.securityToken (not $entry.securityToken) }}
{{- $_ := set $values "securityToken" (printf "%s/%s" $entry.name $root.Values.securityToken | sha256sum) }}
{{- end }}
{{- $context := dict "Cluster" $entry.name "Values" $values "Release" $root.Release "Chart" $root.Chart "Capabilities" $root.Capabilities }}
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
