{{- define "reckoner.labels" -}}
app.kubernetes.io/name: reckoner
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* What follows the name of a pod in its address. */}}
{{- define "reckoner.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc:7400
{{- end }}

{{/* The names of the service, and those that the values add. */}}
{{- define "reckoner.hosts" -}}
{{- $service := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{- $domain := .Values.clusterDomain | default "cluster.local" -}}
{{- $names := list .Release.Name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service $domain) -}}
{{ concat $names .Values.hosts (dig "hosts" (list) (.Values.settings | default dict)) | join "," }}
{{- end }}

{{/* A setting as the text of a variable. Helm reads numbers as floats, and would print a large one with an exponent. */}}
{{- define "reckoner.setting" -}}
{{- if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "float64" . }}{{ int64 . }}{{ else }}{{ . }}{{ end -}}
{{- end }}

{{/* What the pods of nodes and of the founding job share. */}}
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
