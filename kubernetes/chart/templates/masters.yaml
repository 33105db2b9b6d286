{{- define "curvine.apart" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "curvine.selector" . | nindent 12 }}
{{- end }}
{{- if not .Values.externalMasters }}
{{- $name := include "curvine.name" . }}
{{- $me := list $ "master" }}
{{- if and .Values.storageClass.create (eq .Values.masters.storageClass .Values.storageClass.name) }}
{{- fail "masters.storageClass: the masters cannot keep their data in Curvine" }}
{{- end }}
{{- $recover := .Values.masters.recover | default dict }}
{{- if and $recover.incarnation (not $recover.from) }}
{{- fail "masters.recover.incarnation needs masters.recover.from" }}
{{- end }}
{{- $affinity := .Values.masters.affinity | default (include "curvine.apart" $me | fromYaml) }}
{{- $mounts := "[{name: config, mountPath: /etc/curvine}, {name: data, mountPath: /var/lib/curvine}, {name: run, mountPath: /run/curvine}]" }}
apiVersion: v1
kind: Service
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  clusterIP: None
  # Journals must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "curvine.selector" $me | nindent 4 }}
  ports:
    - {name: master, port: 8995}
    - {name: journal, port: 8996}
    - {name: master-http, port: 9001}
    - {name: journal-http, port: 9004}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  replicas: {{ .Values.masters.count }}
  serviceName: {{ $name }}-master
  # No master is ready without a majority. Upgrades still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.masters.minReadySeconds }}
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
  template:
    metadata:
      {{- include "curvine.podMetadata" $me | nindent 6 }}
        kubectl.kubernetes.io/default-container: master
    spec:
      {{- include "curvine.pod" (list $ (set (omit .Values.masters "affinity") "affinity" $affinity)) | nindent 6 }}
      {{- include "curvine.asUser" . | nindent 6 }}
      serviceAccountName: {{ $name }}-master
      terminationGracePeriodSeconds: 90
      initContainers:
        - name: prepare
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-kube, prepare-master, --pod=$(POD), --domain={{ include "curvine.domain" . }}, --state={{ $name }}-state, --count={{ .Values.masters.count }}]
          # A restore reaches the store of the backups as the master does.
          env:
            {{- include "curvine.storeEnv" . | nindent 12 }}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          {{- with (.Values.stores).envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts: {{ concat (fromYamlArray $mounts) ((.Values.stores).volumeMounts | default list) | toJson }}
        - name: journal
          {{- include "curvine.container" . | nindent 10 }}
          restartPolicy: Always
          command: [cv-journal]
          ports: [{name: journal, containerPort: 8996}, {name: journal-http, containerPort: 9004}]
          {{- include "curvine.probes" (list $ "9004") | nindent 10 }}
          resources: {{ toJson .Values.masters.journalResources }}
          volumeMounts: {{ $mounts }}
      containers:
        - name: master
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-master]
          ports: [{name: master, containerPort: 8995}, {name: master-http, containerPort: 9001}]
          {{- include "curvine.probes" (list $ "master-http") | nindent 10 }}
          resources: {{ toJson .Values.masters.resources }}
          {{- with include "curvine.storeEnv" . }}
          env: {{- . | nindent 12 }}
          {{- end }}
          {{- with (.Values.stores).envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts: {{ concat (fromYamlArray $mounts) ((.Values.stores).volumeMounts | default list) | toJson }}
        # The health gate: ready when the journal votes and has caught up.
        - name: join
          {{- include "curvine.container" . | nindent 10 }}
          command: [cv-kube, join, --pod=$(POD), --domain={{ include "curvine.domain" . }}, "--health=:9010"]
          env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}, {name: HTTP_SCHEME, value: {{ include "curvine.scheme" . }}}]
          readinessProbe: {httpGet: {path: /readyz, port: 9010}, periodSeconds: 2, timeoutSeconds: 5}
          resources: {requests: {cpu: 1m, memory: 16Mi}}
          volumeMounts: {{ $mounts }}
      volumes:
        {{- include "curvine.configVolume" . | nindent 8 }}
        {{- range (.Values.stores).volumes }}
        - {{ toJson . }}
        {{- end }}
        - {name: run, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.masters.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.masters.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "curvine.selector" $me | nindent 6 }}
---
{{ include "curvine.storeAccount" $me }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, patch], resourceNames: [{{ $name }}-state]}
  {{- with $recover.secret }}
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ quote . }}]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "curvine.metadata" $me | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-master}
subjects: [{kind: ServiceAccount, name: {{ $name }}-master, namespace: {{ quote .Release.Namespace }}}]
{{- end }}
