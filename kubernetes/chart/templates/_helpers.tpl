{{/* The beginning of the names of all objects. */}}
{{- define "curvine.name" -}}
{{- $name := ternary .Release.Name (printf "%s-curvine" .Release.Name) (contains "curvine" .Release.Name) -}}
{{- if gt (len $name) 40 }}{{ fail "the name of the release is too long: 32 characters fit" }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* Unique in the Kubernetes cluster: for objects without a namespace, and for directories of the nodes. */}}
{{- define "curvine.instance" -}}{{ .Release.Namespace }}.{{ include "curvine.name" . }}{{- end }}
{{- define "curvine.hostDir" -}}{{ .Values.hostDir }}/{{ include "curvine.instance" . }}{{- end }}
{{- define "curvine.cacheName" -}}{{ include "curvine.instance" . }}_cache{{- end }}
{{- define "curvine.secret" -}}{{ .Values.key.existingSecret | default (printf "%s-key" (include "curvine.name" .)) }}{{- end }}
{{- define "curvine.labelSelector" -}}app.kubernetes.io/name=curvine,app.kubernetes.io/instance={{ .Release.Name }}{{- end }}
{{- define "curvine.scheme" -}}{{ if (.Values.tls).metrics }}HTTPS{{ else }}HTTP{{ end }}{{- end }}
{{- define "curvine.tag" -}}{{ .Values.image.tag | default .Chart.AppVersion }}{{- end }}
{{- define "curvine.image" -}}{{ .Values.image.repository }}:{{ include "curvine.tag" . }}{{- end }}
{{- define "curvine.domain" -}}{{ include "curvine.name" . }}-master.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{- end }}

{{- define "curvine.masters" -}}
{{- $list := .Values.externalMasters -}}
{{- if not $list -}}
{{- range until (int .Values.masters.count) -}}
{{- $list = append $list (printf "%s-master-%d.%s:8995" (include "curvine.name" $) . (include "curvine.domain" $)) -}}
{{- end -}}
{{- else if not .Values.key.existingSecret -}}
{{- fail "externalMasters needs key.existingSecret: a Secret whose item cluster.key is a key of that cluster" -}}
{{- end -}}
{{- join "," $list -}}
{{- end }}

{{/* curvine.yaml: the value "config", and what the templates rely on. */}}
{{- define "curvine.config" -}}
{{- $dirs := list -}}
{{- range .Values.workers.tiers -}}
{{- if not .leaving -}}
{{- $dirs = append $dirs (printf "[%s]/tiers%s" (join ":" (compact (list .tier .size))) .path) -}}
{{- end -}}
{{- end -}}
{{- $ours := dict
  "cluster" (dict "masters" (splitList "," (include "curvine.masters" .)) "run_dir" "/run/curvine")
  "journal" (dict "dir" "/var/lib/curvine/journal" "port" 8996 "http_listen" "::" "http_port" 9004)
  "master" (dict "dir" "/var/lib/curvine/master" "port" 8995 "http_listen" "::" "http_port" 9001)
  "worker" (dict "dirs" $dirs "port" 8997 "http_listen" "::" "http_port" 9002)
  "fuse" (dict "allow_other" true "http_listen" "::" "http_port" 9005) -}}
{{- if .Values.workers.temporary }}{{ $_ := set $ours.worker "temporary" true }}{{ end -}}
{{- if (.Values.tls).secret -}}
{{- if ne .Values.key.access "tls" }}{{ fail "tls.secret needs key.access=tls" }}{{ end -}}
{{- $_ := merge $ours.cluster (dict "tls_cert" "/etc/curvine/tls.crt" "tls_key" "/etc/curvine/tls.key") -}}
{{- $_ = set $ours.cluster "http_tls" (not (empty .Values.tls.metrics)) -}}
{{- if .Values.tls.verify }}{{ $_ = set $ours.cluster "tls_ca" "/etc/curvine/ca.crt" }}{{ end -}}
{{- else if (.Values.tls).metrics -}}
{{- fail "tls.metrics needs tls.secret" -}}
{{- end -}}
{{- range $section, $options := $ours -}}
{{- range $option, $_ := $options -}}
{{- if hasKey (get $.Values.config $section | default dict) $option -}}
{{- fail (printf "config.%s.%s: the chart sets this option" $section $option) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- merge $ours (deepCopy .Values.config) | toYaml -}}
{{- end }}

{{/* These take (list $ COMPONENT). */}}
{{- define "curvine.selector" -}}
app.kubernetes.io/name: curvine
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "curvine.metadata" -}}
name: {{ include "curvine.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "curvine.selector" . | nindent 2 }}
{{- end }}

{{/* The metadata of pods that restart when the configuration changes. */}}
{{- define "curvine.podMetadata" -}}
labels: {{- include "curvine.selector" . | nindent 2 }}
  {{- with and (has (last .) (list "master" "worker")) ((first .).Values.stores).podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
annotations:
  checksum/config: {{ include "curvine.config" (first .) | sha256sum }}
  {{- /* A cloud gives a pod its account's identity only when the pod starts. */}}
  {{- with and (has (last .) (list "master" "worker")) ((first .).Values.stores).serviceAccountAnnotations }}
  checksum/identity: {{ toJson . | sha256sum }}
  {{- end }}
  {{- $section := get (dict "master" "masters" "worker" "workers" "mount" "nodes" "driver" "nodes") (last .) | default (last .) }}
  {{- with (index (first .).Values $section).podAnnotations }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The affinity of a component, narrowed to the nodes on which the image runs, and to the zone. Takes (list $ AFFINITY). */}}
{{- define "curvine.affinity" -}}
{{- $values := (first .).Values -}}
{{- $ours := list
  (dict "key" "kubernetes.io/os" "operator" "In" "values" (list "linux"))
  (dict "key" "eks.amazonaws.com/compute-type" "operator" "NotIn" "values" (list "fargate"))
  (dict "key" "type" "operator" "NotIn" "values" (list "virtual-kubelet")) -}}
{{- with $values.image.architectures }}{{ $ours = append $ours (dict "key" "kubernetes.io/arch" "operator" "In" "values" .) }}{{ end -}}
{{- with $values.zone }}{{ $ours = append $ours (dict "key" "topology.kubernetes.io/zone" "operator" "In" "values" (list .)) }}{{ end -}}
{{- $affinity := deepCopy (last . | default dict) -}}
{{- $node := $affinity.nodeAffinity | default dict -}}
{{- $terms := ($node.requiredDuringSchedulingIgnoredDuringExecution).nodeSelectorTerms | default (list dict) -}}
{{- range $terms }}{{ $_ := set . "matchExpressions" (concat (.matchExpressions | default list) $ours) }}{{ end -}}
{{- $_ := set $node "requiredDuringSchedulingIgnoredDuringExecution" (dict "nodeSelectorTerms" $terms) -}}
{{- set $affinity "nodeAffinity" $node | toJson -}}
{{- end }}

{{/* What all pods have. Takes (list $ VALUES-OF-THE-COMPONENT). A pod with "onNamedNode" gets its node from cv-kube. */}}
{{- define "curvine.pod" -}}
enableServiceLinks: false
{{- with (first .).Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $field, $value := pick (last .) "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- if not (last .).onNamedNode }}
affinity: {{ include "curvine.affinity" (list (first .) (last .).affinity) }}
{{- end }}
{{- end }}

{{/* The variables with which masters and workers reach stores, as the items of a list. */}}
{{- define "curvine.storeEnv" -}}
{{- $variables := dict "aws" "AWS_EC2_METADATA_SERVICE_ENDPOINT" "google" "GCE_METADATA_HOST" "azure" "AZURE_POD_IDENTITY_AUTHORITY_HOST" -}}
{{- with (.Values.stores).metadataService }}
- {name: {{ get $variables . }}, value: {{ ternary "" "http://" (eq . "google") }}169.254.169.254}
{{- end }}
{{- range (.Values.stores).env }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The service account of masters or workers. Takes (list $ COMPONENT). */}}
{{- define "curvine.storeAccount" -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "curvine.metadata" . | nindent 2 }}
  {{- with ((first .).Values.stores).serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "curvine.asUser" -}}
securityContext: {runAsUser: 8995, runAsGroup: 8995, fsGroup: 8995, fsGroupChangePolicy: OnRootMismatch}
{{- end }}

{{- define "curvine.anyContainer" -}}
image: {{ include "curvine.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "curvine.container" -}}
{{ include "curvine.anyContainer" . }}
securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "curvine.privilegedContainer" -}}
{{ include "curvine.anyContainer" . }}
securityContext: {privileged: true}
{{- end }}

{{/* curvine.yaml, and the key beside it. */}}
{{- define "curvine.configVolume" -}}
- name: config
  projected:
    defaultMode: 288 # 0440
    sources:
      - configMap: {name: {{ include "curvine.name" . }}-config}
      - secret: {name: {{ include "curvine.secret" . | quote }}, items: [{key: cluster.key, path: cluster.key}]}
      {{- with (.Values.tls).secret }}
      - secret: {name: {{ quote . }}}
      {{- end }}
{{- end }}

{{/* These take (list $ PORT). Port 9010 is cv-kube's own. */}}
{{- define "curvine.probePort" -}}
port: {{ last . }}, scheme: {{ ternary "HTTP" (include "curvine.scheme" (first .)) (eq (last .) "9010") }}
{{- end }}

{{/* A start may take an hour: a long log, or masters that are not there yet. */}}
{{- define "curvine.liveness" -}}
startupProbe: {httpGet: {path: /healthz, {{ include "curvine.probePort" . }}}, periodSeconds: 1, timeoutSeconds: 5, failureThreshold: 3600}
livenessProbe: {httpGet: {path: /healthz, {{ include "curvine.probePort" . }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
{{- end }}

{{- define "curvine.probes" -}}
{{ include "curvine.liveness" . }}
readinessProbe: {httpGet: {path: /readyz, {{ include "curvine.probePort" . }}}, periodSeconds: 2, timeoutSeconds: 5}
{{- end }}
