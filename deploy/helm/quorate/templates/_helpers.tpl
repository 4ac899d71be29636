{{- define "quorate.name" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name }}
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
{{- if .Values.usersSecret }}{{ .Values.usersSecret }}{{ else if .Values.users }}{{ include "quorate.name" . }}-users{{ end }}
{{- end }}
