{{- define "quorate.releaseName" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- /* The name of the objects of one cluster. See quorate.each for .Cluster. */}}
{{- define "quorate.name" -}}
{{- include "quorate.releaseName" . }}{{ with .Cluster }}-{{ . }}{{ end }}
{{- end }}

{{- define "quorate.releaseSelector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name }}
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

{{- /* The replication addresses. Each node has a stable DNS name that survives a change of its IP address. */}}
{{- define "quorate.peers" -}}
{{- $name := include "quorate.name" . }}
{{- range $i := until (int .Values.replicas) }}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:61619
{{- end }}
{{- end }}

{{- define "quorate.users" -}}
{{- if .Values.usersSecret }}{{ .Values.usersSecret }}{{ else if .Values.users }}{{ include "quorate.releaseName" . }}-users{{ end }}
{{- end }}
