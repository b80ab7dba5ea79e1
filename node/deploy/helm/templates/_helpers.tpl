{{- define "reckoner.labels" -}}
app.kubernetes.io/name: reckoner
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* What follows the name of a pod in its address. */}}
{{- define "reckoner.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc:7400
{{- end }}

{{/* What the pods of nodes and of the founding job share. */}}
{{- define "reckoner.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: { runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch }
volumes:
  - name: secret
    secret: { secretName: {{ .Values.existingSecret | default .Release.Name }}, defaultMode: 0440 }
{{- end }}
