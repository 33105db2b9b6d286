{{- define "curvine.workerMounts" -}}
volumeMounts:
  - {name: config, mountPath: /etc/curvine}
  - {name: run, mountPath: /run/curvine}
  {{- range $i, $tier := .Values.workers.tiers }}
  - {name: tier-{{ $i }}, mountPath: /tiers{{ .path }}}
  {{- end }}
{{- end }}
{{- if .Values.workers.enabled }}
{{- $me := list $ "worker" }}
{{- /* The reserve is an argument, because pods of an older version that restart during an upgrade cannot read a percentage. */}}
{{- $reserve := "" }}
{{- range .Values.workers.tiers }}
{{- if and (hasPrefix "/var/" .path) (not (hasKey ($.Values.config.worker | default dict) "reserve_bytes")) }}
{{- $reserve = ($.Values.workers.onRootDisk).reserve_bytes }}
{{- end }}
{{- end }}
{{ include "curvine.storeAccount" $me }}
{{- if .Values.workers.rackLabel }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "curvine.instance" . }}-worker
rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "curvine.instance" . }}-worker
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "curvine.instance" . }}-worker}
subjects: [{kind: ServiceAccount, name: {{ include "curvine.name" . }}-worker, namespace: {{ quote .Release.Namespace }}}]
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  minReadySeconds: {{ .Values.workers.minReadySeconds }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata: {{- include "curvine.podMetadata" $me | nindent 6 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.workers) | nindent 6 }}
      {{- include "curvine.asUser" . | nindent 6 }}
      serviceAccountName: {{ include "curvine.name" . }}-worker
      automountServiceAccountToken: {{ not (empty .Values.workers.rackLabel) }}
      terminationGracePeriodSeconds: 90
      {{- if or .Values.workers.hostNetwork .Values.rdma }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      initContainers:
        - name: own
          {{- include "curvine.anyContainer" . | nindent 10 }}
          securityContext: {runAsUser: 0, allowPrivilegeEscalation: false, capabilities: {drop: [ALL], add: [CHOWN]}}
          command: [cv-kube, own, /run/curvine{{ range .Values.workers.tiers }}, /tiers{{ .path }}{{ end }}]
          {{- include "curvine.workerMounts" . | nindent 10 }}
        {{- if .Values.workers.rackLabel }}
        - name: rack
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-kube, node-label, --node=$(NODE), {{ quote .Values.workers.rackLabel }}, /run/curvine/rack]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          {{- include "curvine.workerMounts" . | nindent 10 }}
        {{- end }}
        - name: prepare
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-kube, prepare-worker]
          {{- include "curvine.workerMounts" . | nindent 10 }}
      containers:
        - name: worker
          {{- if .Values.rdma }}
          {{- include "curvine.anyContainer" . | nindent 10 }}
          # A privileged container gets the devices. The worker then keeps only the right to pin memory.
          securityContext: {privileged: true, runAsUser: 0}
          {{- else }}
          {{- include "curvine.container" . | nindent 10 }}
          {{- end }}
          command:
            - bash
            - -c
            - exec
              {{- if .Values.rdma }} setpriv --reuid 8995 --no-new-privs --inh-caps +ipc_lock --ambient-caps +ipc_lock env HOME=/var/lib/curvine{{ end }}
              cv-worker --set worker.host=$NODE
              {{- with $reserve }} --set worker.reserve_bytes={{ . }}{{ end }}
              {{- with .Values.rdma }} --set worker.rdma={{ . }}{{ end }}
              {{- /* A certificate cannot list the addresses of pods, but it can cover their names. IPv6 needs brackets. */}}
              --set worker.advertise={{ if (.Values.tls).secret }}${POD_IP//[.:]/-}.{{ .Release.Namespace }}.pod.{{ .Values.clusterDomain }}{{ else }}"${POD_IP/*:*/[$POD_IP]}"{{ end }}
              {{- if .Values.workers.rackLabel }} --set "worker.rack=$$(cat /run/curvine/rack)"{{ end }}
          env:
            {{- include "curvine.storeEnv" . | nindent 12 }}
            - {name: HTTP_SCHEME, value: {{ include "curvine.scheme" . }}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          ports: [{name: worker, containerPort: 8997}, {name: worker-http, containerPort: 9002}]
          {{- include "curvine.liveness" (list $ "worker-http") | nindent 10 }}
          readinessProbe: {exec: {command: [cv-kube, worker-ready]}, periodSeconds: 5, timeoutSeconds: 5}
          resources: {{ toJson .Values.workers.resources }}
          {{- include "curvine.workerMounts" . | nindent 10 }}
            {{- range (.Values.stores).volumeMounts }}
            - {{ toJson . }}
            {{- end }}
          {{- with (.Values.stores).envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
      volumes:
        {{- include "curvine.configVolume" . | nindent 8 }}
        {{- range (.Values.stores).volumes }}
        - {{ toJson . }}
        {{- end }}
        # The node's mount finds the worker's socket under the same path.
        - {name: run, hostPath: {path: {{ include "curvine.hostDir" . }}/run, type: DirectoryOrCreate}}
        {{- range $i, $tier := .Values.workers.tiers }}
        - {name: tier-{{ $i }}, hostPath: {path: {{ .path }}/{{ include "curvine.cacheName" $ }}, type: DirectoryOrCreate}}
        {{- end }}
{{- end }}
