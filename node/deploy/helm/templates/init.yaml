{{- if .Release.IsInstall }}
# Initialises the cluster once. This Job cannot be a hook: `helm install --wait` runs hooks only after the nodes are ready.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-init
spec:
  backoffLimit: 30
  template:
    spec:
      {{- include "reckoner.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: init
          image: {{ .Values.image }}
          args:
            - cluster
            - init
            - --shards={{ .Values.shards }}
            - --secret=/secret/secret
            - --endpoint={{ .Release.Name }}-0.{{ include "reckoner.domain" . }}
          volumeMounts: [{ name: secret, mountPath: /secret, readOnly: true }]
{{- end }}
