apiVersion: v1
kind: ConfigMap
metadata: {{- include "curvine.metadata" (list $ "config") | nindent 2 }}
data:
  curvine.yaml: | {{- include "curvine.config" . | nindent 4 }}
  # For the advice of cv: the namespace, the release, and how many masters it has.
  kubernetes: {{ printf "%s %s %d" .Release.Namespace .Release.Name (ternary (int .Values.masters.count) 0 (empty .Values.externalMasters)) | quote }}
