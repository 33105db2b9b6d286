{{- if .Values.gateway.enabled }}
{{- $me := list $ "gateway" }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  replicas: {{ .Values.gateway.replicas }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata: {{- include "curvine.podMetadata" $me | nindent 6 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.gateway) | nindent 6 }}
      {{- include "curvine.asUser" . | nindent 6 }}
      automountServiceAccountToken: false
      initContainers:
        # Only this container sees the cluster key.
        - name: key
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-kube, gateway-key, /key/client.key]
          volumeMounts: [{name: config, mountPath: /etc/curvine}, {name: key, mountPath: /key}]
      containers:
        - name: gateway
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-gateway, --set, "gateway.listen=[::]:9900", --set, "gateway.http_listen=::", --set, gateway.http_port=9006]
          args:
            - --set=gateway.group={{ include "curvine.name" . }}-gateway
            {{- if .Values.gateway.tlsSecret }}
            - --set=gateway.tls_cert=/etc/curvine/gateway.crt
            - --set=gateway.tls_key=/etc/curvine/gateway.key
            {{- end }}
          env: [{name: CURVINE_KEY_FILE, value: /key/client.key}]
          ports: [{name: gateway, containerPort: 9900}, {name: gateway-http, containerPort: 9006}]
          {{- include "curvine.probes" (list $ "gateway-http") | nindent 10 }}
          # The Service stops sending new connections meanwhile.
          lifecycle: {preStop: {exec: {command: [sleep, "3"]}}}
          resources: {{ toJson .Values.gateway.resources }}
          volumeMounts: [{name: public, mountPath: /etc/curvine}, {name: key, mountPath: /key, readOnly: true}]
      volumes:
        {{- include "curvine.configVolume" . | nindent 8 }}
        - name: public
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap: {name: {{ include "curvine.name" . }}-config}
              {{- with (.Values.tls).secret }}
              - secret: {name: {{ quote . }}{{ if not $.Values.tls.metrics }}, items: [{key: ca.crt, path: ca.crt}]{{ end }}}
              {{- end }}
              {{- with .Values.gateway.tlsSecret }}
              - secret: {name: {{ quote . }}, items: [{key: tls.crt, path: gateway.crt}, {key: tls.key, path: gateway.key}]}
              {{- end }}
        - {name: key, emptyDir: {medium: Memory}}
---
apiVersion: v1
kind: Service
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  type: {{ .Values.gateway.serviceType }}
  # The parts of one upload are fastest through one gateway.
  sessionAffinity: ClientIP
  selector: {{- include "curvine.selector" $me | nindent 4 }}
  ports: [{name: gateway, port: 9900}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
{{- end }}
