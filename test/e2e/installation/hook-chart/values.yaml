image: docker.io/library/debian:stable-slim
# The resolved path of /bin/sh in the image.
shell: /usr/bin/dash
mode: protect
