{{- if .Values.priorityQuota }}
# Outside of kube-system, GKE admits pods of these classes only where a quota covers them.
apiVersion: v1
kind: ResourceQuota
metadata: {{- include "curvine.metadata" (list $ "critical-pods") | nindent 2 }}
spec:
  hard: {pods: 1G}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}]
{{- end }}
