apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata:
  name: '{{ .Release.Name }}'
  labels:
    app.kubernetes.io/managed-by: '{{ .Release.Service }}'
spec:
  mode: '{{ .Values.mode }}'
  defaultRules:
    executables:
      imageFiles: All
      drift: Deny
      readOnlyVolumes: Allow
      initFiles: Allow
      shells: Deny
      violationArguments: '{{ eq .Values.mode "monitor" | ternary "Record" "Omit" }}'
      allowedShellCommands:
        - echo Ordered {}{}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: '{{ .Release.Name }}'
spec:
  selector:
    matchLabels:
      app: '{{ .Release.Name }}'
  template:
    metadata:
      labels:
        app: '{{ .Release.Name }}'
        runtimeenforcer.kubewarden.io/policy: '{{ .Release.Name }}'
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: web
          image: '{{ .Values.image }}'
          # A real application has its code in the image. This server is open to command injection.
          command:
            - python3
            - -c
            - |
              import http.server, subprocess, urllib.parse

              class Orders(http.server.BaseHTTPRequestHandler):
                  def do_GET(self):
                      item = urllib.parse.unquote(self.path[1:])
                      try:
                          text = subprocess.getoutput("echo Ordered " + item)
                      except OSError as error:
                          text = str(error)
                      self.send_response(200)
                      self.end_headers()
                      self.wfile.write(f"{text}\n".encode())

              http.server.ThreadingHTTPServer(("", 8080), Orders).serve_forever()
          readinessProbe:
            tcpSocket: { port: 8080 }
            periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: '{{ .Release.Name }}'
spec:
  selector:
    app: '{{ .Release.Name }}'
  ports:
    - port: 8080
