{{- /* `helm upgrade --reuse-values` from an older chart has no `podMonitor`. */}}
{{- with (.Values.podMonitor).secret }}
# Has the Prometheus Operator scrape every node with a token.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{- toYaml ($.Values.podMonitor.labels | default dict) | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "reckoner.labels" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: reckoner
      scheme: https
      authorization:
        credentials: { name: {{ quote . }}, key: token }
      tlsConfig:
        ca:
          secret: { name: {{ quote . }}, key: ca.pem }
        # Prometheus connects to a pod's IP address, which the certificate does not include.
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
{{- end }}
