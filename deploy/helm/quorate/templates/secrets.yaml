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
{{- $users := deepCopy (.Values.users | default dict) }}
{{- $groups := deepCopy (.Values.groups | default dict) }}
{{- if include "quorate.generatesUsers" . }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace (include "quorate.logins" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.logins" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  monitor-user: {{ b64enc "monitor" }} # a ServiceMonitor reads the user name from a Secret too
  {{- range $user, $group := dict "app" "" "admin" "admins" "monitor" "monitors" }}
  {{- $password := get $kept $user | b64dec | default (randAlphaNum 32) }}
  {{ $user }}: {{ b64enc $password | quote }}
  {{- if not (hasKey $users $user) }}
  {{- $_ := set $users $user $password }}
  {{- with $group }}{{ $_ := set $groups . (append (get $groups . | default list) $user | uniq) }}{{ end }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if and $users (not .Values.usersSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "quorate.users" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
stringData:
  users.properties: |
    {{- range $user, $password := $users }}
    {{ $user }}={{ $password }}
    {{- end }}
  groups.properties: |
    {{- range $group, $members := $groups }}
    {{- range $members }}
    {{- if and (contains "," .) (contains "," (keys $users | join "")) }}
    {{- fail (printf "groups: %s would read the user %q as a list of other users: use a name without a comma" $group .) }}
    {{- end }}
    {{- end }}
    {{ $group }}={{ join "," $members }}
    {{- end }}
{{- end }}
