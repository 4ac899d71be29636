{{- define "quorate.token" -}}
{{- $name := printf "%s-token" (include "quorate.name" .) }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # the volumes outlive the release and need the same token
data:
  {{- if .Values.securityToken }}
  token: {{ .Values.securityToken | b64enc | quote }}
  {{- else if $old }}
  token: {{ quote $old.data.token }}
  {{- else }}
  token: {{ randAlphaNum 40 | b64enc | quote }}
  {{- end }}
{{- end }}
{{- include "quorate.each" (list . "quorate.token") }}
{{- if and .Values.users (not .Values.usersSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.users" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
stringData:
  users.properties: |
    {{- range $user, $password := .Values.users }}
    {{ $user }}={{ $password }}
    {{- end }}
  groups.properties: |
    {{- range $group, $members := .Values.groups }}
    {{- range $members }}
    {{- if and (contains "," .) (contains "," (keys $.Values.users | join "")) }}
    {{- fail (printf "groups: %s would read the user %q as a list of other users: use a name without a comma" $group .) }}
    {{- end }}
    {{- end }}
    {{ $group }}={{ join "," $members }}
    {{- end }}
{{- end }}
