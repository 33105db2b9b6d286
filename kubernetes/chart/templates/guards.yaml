{{/* The controller puts this pod on each node with a worker, and deletes it when the node may go.
Karpenter ignores a pod that tolerates its NoSchedule taint. This one has a nodeName, so such taints do not stop it. */}}
{{- define "curvine.guard" -}}
metadata:
  labels: {{- include "curvine.selector" (list $ "guard") | nindent 4 }}
spec:
  {{- include "curvine.pod" (list $ (dict "onNamedNode" true "tolerations" (list (dict "operator" "Exists" "effect" "NoExecute")) "priorityClassName" .Values.workers.priorityClassName)) | nindent 2 }}
  {{- include "curvine.asUser" . | nindent 2 }}
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 0
  containers:
    - name: guard
      {{- include "curvine.container" . | nindent 6 }}
      command: [cv-kube, guard]
      resources: {requests: {cpu: 1m, memory: 16Mi}}
{{- end }}
{{- if and .Values.workers.enabled .Values.workers.holdNodes }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "curvine.metadata" (list $ "guard") | nindent 2 }}
spec:
  # No eviction. maxUnavailable would need pods of a Deployment.
  minAvailable: 1000000
  selector:
    matchLabels: {{- include "curvine.selector" (list $ "guard") | nindent 6 }}
---
# The controller notes here which workers it has drained.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "curvine.metadata" (list $ "drains") | nindent 2 }}
{{- end }}
