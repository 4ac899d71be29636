{{- define "quorate.disruption" -}}
{{- if gt (int .Values.replicas) 1 }}
# One node at a time may be evicted, regardless of the state of the others.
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
