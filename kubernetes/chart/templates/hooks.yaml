{{/* The pod that deletes the release's directories on one node. */}}
{{- define "curvine.wiper" -}}
metadata:
  generateName: {{ include "curvine.name" . }}-wipe-
  labels: {{- include "curvine.selector" (list $ "wipe") | nindent 4 }}
spec:
  {{- include "curvine.pod" (list $ (dict "onNamedNode" true "tolerations" (list (dict "operator" "Exists")))) | nindent 2 }}
  restartPolicy: Never
  automountServiceAccountToken: false
  containers:
    - name: wipe
      {{- include "curvine.privilegedContainer" . | nindent 6 }}
      command:
        - cv-kube
        - wipe
        - --root=/host/{{ include "curvine.instance" . }}/mount/root
        - /host/{{ include "curvine.instance" . }}
        {{- range $i, $tier := .Values.workers.tiers }}
        - /tier-{{ $i }}/{{ include "curvine.cacheName" $ }}
        {{- end }}
      volumeMounts:
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        {{- range $i, $tier := .Values.workers.tiers }}
        - {name: tier-{{ $i }}, mountPath: /tier-{{ $i }}}
        {{- end }}
  volumes:
    - {name: host, hostPath: {path: {{ .Values.hostDir }}, type: DirectoryOrCreate}}
    {{- range $i, $tier := .Values.workers.tiers }}
    - {name: tier-{{ $i }}, hostPath: {path: {{ .path }}, type: DirectoryOrCreate}}
    {{- end }}
{{- end }}

{{/* A hook's account exists only while the hook runs. Takes (list EVENTS WEIGHT). */}}
{{- define "curvine.hook" -}}
annotations:
  helm.sh/hook: {{ first . }}
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
{{- end }}

{{- $name := include "curvine.name" . }}
{{- $release := dict
  "Name" $name
  "Selector" (include "curvine.labelSelector" .)
  "Upgrade" .Release.IsUpgrade
  "Driver" .Values.driver.name
  "Config" (include "curvine.config" .)
  "Secret" (include "curvine.secret" .)
  "OwnSecret" (not .Values.key.existingSecret)
  "Access" .Values.key.access
  "Masters" (ternary (int .Values.masters.count) 0 (empty .Values.externalMasters))
  "Workers" (set (pick .Values.workers "enabled" "tiers" "nodeSelector" "tolerations") "affinity" (include "curvine.affinity" (list $ .Values.workers.affinity) | fromJson))
  "Recover" (.Values.masters.recover | default dict)
  "Wiper" (include "curvine.wiper" . | fromYaml) }}
{{- range $command, $events := dict "before-rollout" "pre-install,pre-upgrade" "uninstall" "pre-delete" }}
{{- $me := list $ $command }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "curvine.metadata" $me | nindent 2 }}
  {{- /* Helm prints the log of a job that has failed. Argo CD can show it only while the job is there. */}}
  {{- include "curvine.hook" (list $events 1) | trimSuffix (ternary ",hook-failed" "" (and $.Release.IsInstall (ne $command "uninstall"))) | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "curvine.selector" $me | nindent 8 }}
    spec:
      {{- include "curvine.pod" (list $ (omit $.Values.controller "priorityClassName")) | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ $name }}-{{ $command }}
      containers:
        - name: hook
          {{- include "curvine.anyContainer" $ | nindent 10 }}
          securityContext: {runAsUser: 0, runAsGroup: 8995, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: [cv-kube, {{ $command }}]
          env: [{name: RELEASE, value: {{ toJson $release | toJson }}}]
          {{- with ($.Values.tls).secret }}
          volumeMounts: [{name: authority, mountPath: /etc/curvine}]
      volumes: [{name: authority, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}]
          {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "curvine.metadata" $me | nindent 2 }}
  {{- include "curvine.hook" (list $events 0) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "curvine.metadata" $me | nindent 2 }}
  {{- include "curvine.hook" (list $events 0) | nindent 2 }}
rules:
  {{- if eq $command "uninstall" }}
  - {apiGroups: [""], resources: [secrets], verbs: [get, delete], resourceNames: [{{ quote $release.Secret }}]}
  - {apiGroups: [""], resources: [configmaps], verbs: [delete], resourceNames: [{{ $name }}-state]}
  - {apiGroups: [""], resources: [pods], verbs: [list, create, deletecollection]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [deletecollection]}
  - {apiGroups: [apps], resources: [deployments], verbs: [get, patch], resourceNames: [{{ $name }}-controller]}
  - {apiGroups: [apps], resources: [daemonsets, statefulsets], verbs: [deletecollection]}
  {{- else }}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ quote $release.Secret }}]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ $name }}-state]}
  {{- if $release.Recover.incarnation }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [pods], verbs: [deletecollection]}
  {{- end }}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, patch], resourceNames: [{{ $name }}-master]}
  - {apiGroups: [apps], resources: [daemonsets], verbs: [get], resourceNames: [{{ $name }}-worker]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "curvine.metadata" $me | nindent 2 }}
  {{- include "curvine.hook" (list $events 0) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $command }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}-{{ $command }}, namespace: {{ quote $.Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "curvine.instance" $ }}-{{ $command }}
  {{- include "curvine.hook" (list $events 0) | nindent 2 }}
rules:
  {{- if eq $command "uninstall" }}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list, patch, delete]}
  {{- else }}
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "curvine.instance" $ }}-{{ $command }}
  {{- include "curvine.hook" (list $events 0) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ include "curvine.instance" $ }}-{{ $command }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}-{{ $command }}, namespace: {{ quote $.Release.Namespace }}}]
{{- end }}
