{{- define "quorate.monitor" -}}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name # the alert rules expect the job name quorate
  selector:
    matchLabels:
      {{- include "quorate.selector" . | nindent 6 }}
      quorate-service: nodes
  endpoints:
    - port: console
      path: /metrics
      params: {per_object: ["true"]}
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if .Cluster }}
      # The metric up gets the label broker too, so that an alert fires if one whole cluster is unreachable.
      honorLabels: true
      relabelings:
        - {action: replace, targetLabel: broker, replacement: {{ .Values.brokerName | replace "$" "$$" | quote }}}
      {{- end }}
      {{- with .Values.serviceMonitor.basicAuthSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- else }}
      {{- if include "quorate.generatesUsers" . }}
      basicAuth:
        username: {name: {{ include "quorate.logins" . }}, key: monitor-user}
        password: {name: {{ include "quorate.logins" . }}, key: monitor}
      {{- end }}
      {{- end }}
{{- end }}
{{ end }}
{{- include "quorate.each" (list . "quorate.monitor") -}}
