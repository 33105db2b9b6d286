{{- /*
Three pods on each node, because each is replaced in its own way:

  supervisor  holds the kernel's mount. Only the administrator replaces it, on a drained node.
  mount       does the mount's work. A new pod starts beside the old one and takes over, if it can.
  driver      binds directories of the mount into pods. Nothing that runs depends on it.
*/}}
{{- $mountVolume := printf "{name: mount, hostPath: {path: %s/mount, type: DirectoryOrCreate}}" (include "curvine.hostDir" .) }}
{{- $me := list $ "supervisor" }}
{{- $image := include "curvine.image" . }}
{{- with lookup "apps/v1" "DaemonSet" .Release.Namespace (printf "%s-supervisor" (include "curvine.name" .)) }}
{{- $image = (first .spec.template.spec.containers).image }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata:
      labels: {{- include "curvine.selector" $me | nindent 8 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.nodes) | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: supervisor
          image: {{ .Values.nodes.supervisorImage | default $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {privileged: true}
          command:
            - cv-kube
            - supervise
            - --dir=/mount
            - --
            {{- range $option, $value := pick (.Values.config.fuse | default dict) "absence_ms" "crashes_max" }}
            - --set
            - fuse.{{ $option }}={{ toJson $value | trimAll "\"" }}
            {{- end }}
          resources: {requests: {cpu: 1m, memory: 32Mi}}
          volumeMounts: [{name: mount, mountPath: /mount, mountPropagation: Bidirectional}]
      volumes: [{{ $mountVolume }}]
---
{{- $me = list $ "mount" }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  {{- if .Values.rdma }}
  # Two pods cannot share a port of the host. Programs wait until the next daemon is there.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- end }}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata: {{- include "curvine.podMetadata" $me | nindent 6 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.nodes) | nindent 6 }}
      automountServiceAccountToken: false
      {{- if .Values.rdma }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      # The kernel names callers by pid, and the daemon reads their groups, such as fsGroup, from /proc.
      hostPID: true
      terminationGracePeriodSeconds: 120
      containers:
        - name: mount
          {{- include "curvine.privilegedContainer" . | nindent 10 }}
          command: [cv-kube, serve, --dir=/mount]
          ports: [{name: fuse-http, containerPort: 9005}]
          {{- include "curvine.probes" (list $ "fuse-http") | nindent 10 }}
          resources: {{ toJson .Values.nodes.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/curvine}
            - {name: run, mountPath: /run/curvine}
            - {name: mount, mountPath: /mount, mountPropagation: Bidirectional}
      volumes:
        {{- include "curvine.configVolume" . | nindent 8 }}
        - {name: run, hostPath: {path: {{ include "curvine.hostDir" . }}/run, type: DirectoryOrCreate}}
        - {{ $mountVolume }}
---
{{- $me = list $ "driver" }}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata: {{- include "curvine.podMetadata" $me | nindent 6 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.nodes) | nindent 6 }}
      serviceAccountName: {{ include "curvine.name" . }}-driver
      containers:
        - name: driver
          {{- include "curvine.privilegedContainer" . | nindent 10 }}
          command: [cv-kube, driver, --driver={{ .Values.driver.name }}, --node=$(NODE), --socket=/registry/{{ .Values.driver.name }}.sock, --root=/mount/root, "--health=:9010"]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          {{- include "curvine.probes" (list $ "9010") | nindent 10 }}
          resources: {requests: {cpu: 10m, memory: 64Mi}}
          volumeMounts:
            - {name: config, mountPath: /etc/curvine}
            - {name: mount, mountPath: /mount, mountPropagation: HostToContainer}
            - {name: registry, mountPath: /registry}
            - {name: pods, mountPath: {{ .Values.nodes.kubeletDir }}/pods, mountPropagation: Bidirectional}
      volumes:
        {{- include "curvine.configVolume" . | nindent 8 }}
        - {{ $mountVolume }}
        - {name: registry, hostPath: {path: {{ .Values.nodes.kubeletDir }}/plugins_registry, type: Directory}}
        - {name: pods, hostPath: {path: {{ .Values.nodes.kubeletDir }}/pods, type: Directory}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
---
# Before it applies an fsGroup, the driver asks whether the pod writes to the volume.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "curvine.instance" . }}-driver
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "curvine.instance" . }}-driver
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "curvine.instance" . }}-driver}
subjects: [{kind: ServiceAccount, name: {{ include "curvine.name" . }}-driver, namespace: {{ quote .Release.Namespace }}}]
