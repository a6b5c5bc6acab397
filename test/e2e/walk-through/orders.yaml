# A service that calls a shell twice at its start, and once for each request.
# It is open to command injection, so run it only on a test cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders
data:
  server.py: |
    import http.server, subprocess, urllib.parse

    subprocess.run("mkdir -p /tmp/orders", shell=True, check=True)
    subprocess.run("ls /app > /tmp/orders/files", shell=True, check=True)

    class Orders(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            item = urllib.parse.unquote(self.path[1:])
            try:
                text = subprocess.getoutput("echo Ordered " + item)  # the flaw
            except OSError as error:
                text = str(error)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(f"{text}\n".encode())

    http.server.HTTPServer(("", 8080), Orders).serve_forever()
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
spec:
  selector:
    matchLabels: { app: orders }
  template:
    metadata:
      labels: { app: orders }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: app
          image: docker.io/library/python:3.13-slim
          command: [python3, /app/server.py]
          readinessProbe:
            tcpSocket: { port: 8080 }
            periodSeconds: 2
          volumeMounts:
            - { name: app, mountPath: /app }
      volumes:
        - name: app
          configMap: { name: orders }
---
apiVersion: v1
kind: Service
metadata:
  name: orders
spec:
  selector: { app: orders }
  ports:
    - port: 8080
