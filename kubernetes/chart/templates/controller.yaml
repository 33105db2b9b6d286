{{- $name := include "curvine.name" . }}
{{- $me := list $ "controller" }}
{{- $release := dict "Name" $name "Selector" (include "curvine.labelSelector" .) "RackLabel" .Values.workers.rackLabel }}
{{- if and .Values.workers.enabled .Values.workers.holdNodes }}
{{- $_ := set $release "Guard" (include "curvine.guard" . | fromYaml) }}
{{- end }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ quote .Values.driver.name }}
spec:
  attachRequired: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
{{- if .Values.storageClass.create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .Values.storageClass.name }}
provisioner: {{ quote .Values.driver.name }}
allowVolumeExpansion: true
reclaimPolicy: {{ .Values.storageClass.reclaimPolicy }}
{{- with .Values.storageClass.parameters }}
parameters: {{ toJson . }}
{{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata: {{- include "curvine.podMetadata" $me | nindent 6 }}
    spec:
      {{- include "curvine.pod" (list $ .Values.controller) | nindent 6 }}
      serviceAccountName: {{ $name }}-controller
      containers:
        - name: controller
          {{- include "curvine.anyContainer" . | nindent 10 }}
          # The masters check cv's calls against its user, and only root may delete everybody's files.
          securityContext: {runAsUser: 0, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: [cv-kube, provision, --driver={{ .Values.driver.name }}, "--health=:9010"]
          env: [{name: RELEASE, value: {{ toJson $release | toJson }}}]
          {{- include "curvine.probes" (list $ "9010") | nindent 10 }}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts: [{name: config, mountPath: /etc/curvine}]
      volumes: {{- include "curvine.configVolume" . | nindent 8 }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "curvine.instance" . }}-controller
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, watch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [get, create, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get]}
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "curvine.instance" . }}-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "curvine.instance" . }}-controller}
subjects: [{kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete{{ if $release.Guard }}, create, patch{{ end }}]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ $name }}-drains]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get], resourceNames: [{{ $name }}-guard]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, patch], resourceNames: [{{ $name }}-master]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-controller}
subjects: [{kind: ServiceAccount, name: {{ $name }}-controller, namespace: {{ quote .Release.Namespace }}}]
