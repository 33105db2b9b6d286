apiVersion: v1
kind: ConfigMap
metadata: {{- include "curvine.metadata" (list $ "config") | nindent 2 }}
data:
  curvine.yaml: | {{- include "curvine.config" . | nindent 4 }}
  # For the advice of cv: the namespace, the release, how many masters it has, and where cv is typed.
  kubernetes: {{ printf "%s %s %d %s-controller" .Release.Namespace .Release.Name (ternary (int .Values.masters.count) 0 (empty .Values.externalMasters)) (include "curvine.name" .) | quote }}
