{{- if .Values.serviceMonitor.enabled }}
{{- $ports := dict "master" 9001 "worker" 9002 "journal" 9004 "fuse" 9005 "gateway" 9006 }}
# Each pod is behind those ports whose names it has.
apiVersion: v1
kind: Service
metadata: {{- include "curvine.metadata" (list $ "metrics") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: curvine
    app.kubernetes.io/instance: {{ quote .Release.Name }}
  ports:
    {{- range $daemon, $port := $ports }}
    - {name: {{ $daemon }}, port: {{ $port }}, targetPort: {{ $daemon }}-http}
    {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "curvine.metadata" (list $ "metrics") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "curvine.selector" (list $ "metrics") | nindent 6 }}
  # The alerts and dashboards of packaging/monitoring rely on these two labels.
  endpoints:
    {{- range $daemon, $port := $ports }}
    - port: {{ $daemon }}
      interval: {{ $.Values.serviceMonitor.interval }}
      {{- if ($.Values.tls).metrics }}
      scheme: https
      tlsConfig: {serverName: any.{{ include "curvine.domain" $ }}, ca: {secret: {name: {{ quote $.Values.tls.secret }}, key: ca.crt}}}
      {{- end }}
      relabelings:
        - {targetLabel: job, replacement: curvine-{{ $daemon }}}
        - {targetLabel: cluster, replacement: {{ quote $.Release.Name }}}
    {{- end }}
{{- end }}
