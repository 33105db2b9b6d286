{{- if .Values.fluid.enabled }}
apiVersion: data.fluid.io/v1alpha1
kind: ThinRuntimeProfile
metadata:
  name: {{ quote .Values.fluid.profile }}
spec:
  fileSystemType: fuse.curvine
  fuse:
    image: {{ quote .Values.image.repository }}
    imageTag: {{ include "curvine.tag" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    {{- with .Values.image.pullSecrets }}
    imagePullSecrets: {{ toJson . }}
    {{- end }}
    networkMode: ContainerNetwork
    command: [cv-kube, fluid, "--masters={{ include "curvine.masters" . }}"]
    volumeMounts: [{name: curvine-run, mountPath: /run/curvine}]
  # For local reads from the node's worker.
  volumes: [{name: curvine-run, hostPath: {path: {{ include "curvine.hostDir" . }}/run, type: DirectoryOrCreate}}]
{{- end }}
