apiVersion: v1
kind: ConfigMap
metadata: {{- include "curvine.metadata" (list $ "config") | nindent 2 }}
data:
  curvine.yaml: | {{- include "curvine.config" . | nindent 4 }}
