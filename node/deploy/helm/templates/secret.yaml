{{- if not .Values.existingSecret }}
{{- $before := lookup "v1" "Secret" .Release.Namespace .Release.Name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  annotations: { helm.sh/resource-policy: keep }
data:
  secret: {{ if $before }}{{ $before.data.secret }}{{ else }}{{ randAlphaNum 64 | b64enc }}{{ end }}
{{- end }}
