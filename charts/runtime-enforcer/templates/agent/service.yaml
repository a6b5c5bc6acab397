# Each agent is scraped individually. Agents also watch this Service, by its name, to detect an uninstallation.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "runtime-enforcer.agentName" . }}-metrics
  namespace: {{ .Release.Namespace }}
  {{- include "runtime-enforcer.metadata" (list . "agent") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "runtime-enforcer.selector" (list . "agent") | nindent 4 }}
  ports:
    - name: metrics
      port: {{ .Values.agent.metricsPort }}
      targetPort: metrics
