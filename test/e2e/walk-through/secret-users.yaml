# Workloads that pass the values of a Secret to shells. A request for /TEXT runs each form, with TEXT after its value.
apiVersion: v1
kind: ConfigMap
metadata: { name: app }
data:
  client: "#!/bin/sh\n"
  server.py: |
    import http.server, json, os, subprocess, urllib.parse

    def run(form, addition):
        # Only its place gives away a value from a file.
        with open("/secret/file") as file:
            command = form.replace("FILE", file.read() + addition)
        command = command.replace("HOOK", os.environ["CHAT_WEBHOOK_URL"] + addition)
        try:
            return subprocess.call(command.replace("ENV", os.environ["API_TOKEN"] + addition), shell=True)
        except PermissionError:
            return "denied"

    class Runner(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            addition = urllib.parse.unquote(self.path[1:])
            results = [run(form, addition) for form in os.environ["FORMS"].splitlines()]
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(results).encode())

    http.server.HTTPServer(("", 8080), Runner).serve_forever()
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: NAME }
spec:
  strategy: { type: Recreate }
  selector:
    matchLabels: { app: NAME }
  template:
    metadata:
      labels: { app: NAME }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: python:3.13-slim
          command: [python3, /app/server.py]
          env:
            - { name: PATH, value: '/app:/usr/local/bin:/usr/bin:/bin' }
            - { name: FORMS, value: FORM_LINES }
            - name: API_TOKEN
              valueFrom:
                secretKeyRef: { name: app, key: variable }
            - name: CHAT_WEBHOOK_URL
              valueFrom:
                secretKeyRef: { name: app, key: webhook }
          readinessProbe:
            tcpSocket: { port: 8080 }
            periodSeconds: 2
          volumeMounts:
            - { name: app, mountPath: /app }
            - { name: secret, mountPath: /secret }
      volumes:
        - name: secret
          secret: { secretName: app }
        - name: app
          configMap:
            name: app
            defaultMode: 493
            items:
              - { key: server.py, path: server.py }
              - { key: client, path: curl }
              - { key: client, path: git }
              - { key: client, path: mysql }
              - { key: client, path: notify }
              - { key: client, path: pg_dump }
              - { key: client, path: redis-cli }
---
apiVersion: v1
kind: Service
metadata: { name: NAME }
spec:
  selector: { app: NAME }
  ports:
    - port: 8080
