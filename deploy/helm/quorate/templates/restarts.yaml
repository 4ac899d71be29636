{{- /*
With podManagementPolicy: Parallel, a rolling update waits only for the pods with a higher ordinal, and it never consults the
PodDisruptionBudget. Two policies deny the controller's deletion while another pod is down. The controller retries by itself.

The policy for the kind Pod is evaluated once for each pod. It cannot see a pod that the controller has only just created again,
which the status of the StatefulSet shows. That status is not enough either: it counts a terminating pod as ready, and an API
server stops watching StatefulSets for good when the last such policy is deleted. The uid rules out what it then remembers.
*/}}
{{- define "quorate.restarts" -}}
{{- if include "quorate.policy" . }}
{{- $otherPodIsReady := printf "params.metadata.name == oldObject.metadata.name || %s" (include "quorate.isReady" "params") }}
{{- $setIsReady := "!oldObject.metadata.?ownerReferences.orValue([]).exists(o, o.uid == params.metadata.uid) || params.status.?readyReplicas.orValue(0) >= params.spec.replicas" }}
{{- include "quorate.restartPolicy" (list . "v1" "Pod" $otherPodIsReady) }}
---
{{- include "quorate.restartPolicy" (list . "apps/v1" "StatefulSet" $setIsReady) }}
{{- end }}
{{ end }}

{{- /* One policy with its binding. The argument is the list of the context, the version and kind of the parameter, and the condition. */}}
{{- define "quorate.restartPolicy" }}
{{- $version := index . 1 }}
{{- $kind := index . 2 }}
{{- $condition := index . 3 }}
{{- with first . }}
{{- $policy := printf "%s.%s" (lower $kind) (include "quorate.policy" .) }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  paramKind: {apiVersion: {{ $version }}, kind: {{ $kind }}}
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    objectSelector:
      matchLabels: {{- include "quorate.selector" . | nindent 8 }}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
  matchConditions:
    # kubectl delete, the garbage collector and the removal of a namespace set this option. They may delete any pod.
    - name: by-a-controller
      expression: "!has(request.options.propagationPolicy)"
    - name: serves
      expression: {{ include "quorate.isReady" "oldObject" | quote }}
  validations:
    - expression: {{ quote $condition }}
      messageExpression: "'waiting until ' + params.metadata.name + ' is ready, so that only one node is down at a time'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
  paramRef:
    namespace: {{ quote .Release.Namespace }}
    selector:
      matchLabels: {{- include "quorate.selector" . | nindent 8 }}
    parameterNotFoundAction: Allow
{{- end }}
{{- end }}

{{- /* A CEL condition for the pod in the named variable. */}}
{{- define "quorate.isReady" -}}
!has({{ . }}.metadata.deletionTimestamp) && {{ . }}.status.phase == 'Running' && {{ . }}.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
{{- end }}
{{- include "quorate.each" (list . "quorate.restarts") -}}
