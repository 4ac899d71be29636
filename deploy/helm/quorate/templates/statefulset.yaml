{{- include "quorate.checkClusters" . }}
{{- define "quorate.statefulSet" -}}
{{- include "quorate.checkKept" . }}
{{- include "quorate.checkValues" . }}
{{- $name := include "quorate.name" . }}
{{- $pod := include "quorate.pod" . | trim }}
{{- include "quorate.checkRestart" (list . (sha256sum $pod)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=confirm # Argo CD cannot run the checks that protect a running cluster
    quorate/unique-env: "true" # marks a StatefulSet that lists each variable once
    quorate/pod: {{ sha256sum $pod | quote }} # shows whether an upgrade restarts the pods
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No node is ready until a majority is running, so the pods must start in parallel. See restarts.yaml for the consequence.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.selector" . | nindent 6 }}
  template: {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
{{ end }}

{{- define "quorate.pod" -}}
{{- $name := include "quorate.name" . }}
{{- $everyNode := eq (toString .Values.clients) "all" }}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
{{- $users := include "quorate.users" . }}
metadata:
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # A changed activemq.xml restarts the pods, because a reload cannot apply every setting. Users are reloaded without a restart.
    checksum/config: {{ regexReplaceAll `\n *quorate/restrictions:.*` (include "quorate.config" .) "" | sha256sum }}
    {{- with .Values.podAnnotations }}
    {{- include "quorate.texts" . | nindent 4 }}
    {{- end }}
spec:
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: false
  enableServiceLinks: false # a Service named quorate would set variables that begin with QUORATE_
  # During this period the master transfers leadership to the best slave, and clients reconnect to it.
  terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
  securityContext:
    runAsNonRoot: true
    {{- if ne (toString .Values.uid) "auto" }}
    {{- $uid := .Values.uid | default 65532 | int64 }}
    runAsUser: {{ $uid }}
    runAsGroup: {{ $uid }}
    fsGroup: {{ $uid }}
    {{- end }}
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- include "quorate.texts" . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  affinity:
    podAntiAffinity:
      {{- if eq .Values.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "quorate.selector" . | nindent 14 }}
      {{- if .Cluster }}
      preferredDuringSchedulingIgnoredDuringExecution:
      {{- end }}
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{- include "quorate.selector" . | nindent 16 }}
      {{- end }}
  {{- if .Cluster }}
        - weight: 10 # spreads the pods of all clusters
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{- include "quorate.releaseSelector" . | nindent 16 }}
  # Pods with the same ordinal avoid each other. This spreads the preferred masters, which are pod 0 by default.
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "quorate.releaseSelector" . | nindent 10 }}
      matchLabelKeys: [apps.kubernetes.io/pod-index]
  {{- end }}
  containers:
    - name: quorate
      image: {{ $image | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [console]
      env:
        {{- range include "quorate.env" . | fromYamlArray }}
        {{- if kindIs "invalid" (index ($.Values.env | default dict) .name) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- range $k, $v := .Values.env }}
        {{- if not (kindIs "invalid" $v) }}{{/* in Helm, null removes a value */}}
        - {name: {{ quote $k }}, value: {{ include "quorate.text" $v | toJson }}}
        {{- end }}
        {{- end }}
      ports:
        - {name: openwire, containerPort: 61616}
        - {name: stomp, containerPort: 61613}
        - {name: amqp, containerPort: 5672}
        - {name: mqtt, containerPort: 1883}
        - {name: links, containerPort: 61619}
        - {name: console, containerPort: 8161}
      startupProbe: # a large store may take long to open
        httpGet: {path: /livez, port: console}
        periodSeconds: 2
        failureThreshold: 300
      livenessProbe:
        httpGet: {path: /livez, port: console}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: console}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 2
      resources: {{- toYaml .Values.resources | nindent 8 }}
      securityContext: &closed
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: config, mountPath: /conf, readOnly: true}
    {{- if not $everyNode }}
    - name: role # sets the label by which the client Service selects the master
      image: {{ $image | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args: [cluster, label-pod, --data=/data]
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
      resources:
        requests: {cpu: 5m, memory: 32Mi}
        limits: {memory: 64Mi}
      securityContext: *closed
      volumeMounts:
        - {name: data, mountPath: /data} # contains the node's socket
        - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
    {{- end }}
  volumes:
    - name: config
      projected:
        sources:
          - configMap: {name: {{ $name }}}
          {{- if $users }}
          - secret: {name: {{ quote $users }}}
          {{- end }}
    {{- if not $everyNode }}
    - name: account
      projected:
        sources:
          - serviceAccountToken: {path: token, expirationSeconds: 3600}
          - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
    {{- end }}
{{- end }}
{{- include "quorate.each" (list . "quorate.statefulSet") -}}
