{{- define "reckoner.labels" -}}
app.kubernetes.io/name: reckoner
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The domain and port that follow the pod name in a node's address. */}}
{{- define "reckoner.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc:7400
{{- end }}

{{/* The Service's DNS names, plus the names in the `hosts` value. */}}
{{- define "reckoner.hosts" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{- $domain := .Values.clusterDomain | default "cluster.local" -}}
{{- $names := list .Release.Name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service $domain) -}}
{{ concat $names .Values.hosts (dig "hosts" (list) (.Values.settings | default dict)) | join "," }}
{{- end }}

{{/* Formats a setting as an environment variable. Helm reads numbers as floats and would print large ones with an exponent. */}}
{{- define "reckoner.setting" -}}
{{- if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "float64" . }}{{ int64 . }}{{ else }}{{ . }}{{ end -}}
{{- end }}

{{/* Pod settings shared by the nodes and the Job that initialises the cluster. */}}
{{- define "reckoner.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: { runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch }
volumes:
  - name: secret
    secret: { secretName: {{ .Values.existingSecret | default .Release.Name }}, defaultMode: 0440 }
  {{- range $at, $name := .Values.extraSecrets }}
  - name: extra-{{ $at }}
    secret: { secretName: {{ $name }}, defaultMode: 0440 }
  {{- end }}
{{- end }}
