# This Service lets the nodes find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "reckoner.labels" . | nindent 4 }}
  ports: [{ name: reckoner, port: 7400 }]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {{- include "reckoner.labels" . | nindent 4 }}
  ports: [{ name: reckoner, port: 7400 }]
