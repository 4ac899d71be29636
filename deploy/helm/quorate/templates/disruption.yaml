{{- define "quorate.disruption" -}}
{{- if gt (int .Values.replicas) 1 }}
# A drain evicts a ready pod only while all other pods are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
{{- end }}
{{ end }}
{{- include "quorate.each" (list . "quorate.disruption") -}}
