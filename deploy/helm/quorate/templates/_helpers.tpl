{{- define "quorate.releaseName" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* The name of the objects of one cluster. See quorate.each for .Cluster. */}}
{{- define "quorate.name" -}}
{{- include "quorate.releaseName" . }}{{ with .Cluster }}-{{ . }}{{ end }}
{{- end }}

{{- define "quorate.releaseSelector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{- define "quorate.selector" -}}
{{ include "quorate.releaseSelector" . }}
{{- with .Cluster }}
quorate-cluster: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* The end of the names of one cluster's admission policies, or nothing if the cluster has none. Policies have no namespace. */}}
{{- define "quorate.policy" -}}
{{- $wanted := and .Values.admissionPolicy (gt (int .Values.replicas) 1) }}
{{- if and $wanted (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}{{ include "quorate.name" . }}.{{ .Release.Namespace }}{{ end }}
{{- end }}

{{- /* The replication addresses. Each node has a stable DNS name that survives a change of its IP address. */}}
{{- define "quorate.peers" -}}
{{- $name := include "quorate.name" . }}
{{- range $i := until (int .Values.replicas) }}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:61619
{{- end }}
{{- end }}

{{- /*
Not empty if the chart generates users. A release keeps the choice of its installation, so an upgrade locks no client out.
*/}}
{{- define "quorate.generatesUsers" -}}
{{- $mode := toString .Values.generateUsers }}
{{- $otherLogins := has "client logins" (include "quorate.restrictions" (omit .Values "users") | fromJsonArray) }}
{{- if or $otherLogins (include "quorate.replacesConfig" .Values.env) (eq $mode "false") }}
{{- else if or (eq $mode "true") (lookup "v1" "Secret" .Release.Namespace (include "quorate.logins" .)) }}true
{{- else if and .Release.IsInstall (not .Values.users) }}
{{- /* Argo CD renders every sync as an installation, and without access to Kubernetes. It needs securityToken. */}}
{{- $ownToken := or .Values.securityToken (.Values.env | default dict).QUORATE_SECURITY_TOKEN }}
{{- if and $ownToken (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) }}
{{- fail "without access to Kubernetes, as in Argo CD, the chart cannot keep generated passwords: set users or usersSecret. To accept clients without a login, set generateUsers to false" }}
{{- end }}true
{{- end }}
{{- end }}

{{- /* The name of the Secret with the generated passwords. */}}
{{- define "quorate.logins" -}}
{{- include "quorate.releaseName" . }}-logins
{{- end }}

{{- /* The restrictions of one cluster, including its generated users. */}}
{{- define "quorate.clusterRestrictions" -}}
{{- $found := include "quorate.restrictions" .Values | fromJsonArray }}
{{- if include "quorate.generatesUsers" . }}{{ $found = concat $found (list "client logins" "console logins") }}{{ end }}
{{- $found | uniq | toJson }}
{{- end }}

{{- define "quorate.users" -}}
{{- if .Values.usersSecret }}{{ .Values.usersSecret }}{{ else if or .Values.users (include "quorate.generatesUsers" .) }}{{ include "quorate.releaseName" . }}-users{{ end }}
{{- end }}

{{- /* The environment of a node. An entry of the value env replaces the variable of the same name. */}}
{{- define "quorate.env" -}}
{{- $name := include "quorate.name" . }}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: QUORATE_CONFIG, value: /conf/activemq.xml}
{{- if gt (int .Values.replicas) 1 }}
- {name: QUORATE_SELF, value: "$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc:61619"}
- {name: QUORATE_HOSTNAME, value: "$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc"}
- {name: QUORATE_SECURITY_TOKEN, valueFrom: {secretKeyRef: {name: {{ $name }}-token, key: token}}}
{{- if and .Cluster (ge (int .Values.preferredPod) 0) }}
- {name: QUORATE_PREFERRED, value: "{{ $name }}-{{ .Values.preferredPod }}.{{ $name }}-nodes.{{ .Release.Namespace }}.svc:61619"}
{{- end }}
{{- end }}
{{- if eq (toString .Values.clients) "all" }}
- {name: QUORATE_CLIENTS, value: all}
{{- end }}
- {name: QUORATE_CONSOLE, value: "0.0.0.0:8161"}
- {name: QUORATE_STOP_TIMEOUT, value: "{{ sub (int .Values.terminationGracePeriodSeconds) 5 }}s"}
{{- end }}

{{- /* A scalar as text. Helm reads every number of a values file as a float, which toString prints as 1e+09. */}}
{{- define "quorate.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* A map of scalars as a map of strings, which labels and annotations must be. */}}
{{- define "quorate.texts" -}}
{{- $texts := dict }}
{{- range $k, $v := . }}{{ $_ := set $texts $k (include "quorate.text" $v) }}{{ end }}
{{- toYaml $texts }}
{{- end }}
