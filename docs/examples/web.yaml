# The example application of the manual: a web server that passes its input to a shell.
# It is open to command injection, so run it only on a test cluster.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: web
  namespace: shop
data:
  server.py: |
    import http.server, subprocess, urllib.parse

    class Greeter(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            name = urllib.parse.unquote(self.path[1:])
            try:
                text = subprocess.getoutput("echo Hello " + name)  # the flaw
            except OSError as error:
                text = str(error)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(f"{text}\n".encode())

    http.server.HTTPServer(("", 8080), Greeter).serve_forever()
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
spec:
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: app
          image: docker.io/library/python:3.13-slim
          command: [sh, -c, mkdir /tmp/work && exec python3 /app/server.py]
          readinessProbe:
            tcpSocket: { port: 8080 }
            periodSeconds: 2
          volumeMounts:
            - { name: app, mountPath: /app }
      volumes:
        - name: app
          configMap: { name: web }
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: shop
spec:
  selector: { app: web }
  ports:
    - port: 8080
