# The builder of `npm run images` for hosts other than Debian. It is not an image of the product.
ARG BASE=docker.io/library/node:26-bookworm-slim
FROM $BASE
WORKDIR /source
ENV npm_config_cache=/root/.cache/npm

# The base has no authorities yet, so only a mirror without TLS can serve it.
ARG RUNTIME_ENFORCER_DEBIAN_MIRROR
RUN case "$RUNTIME_ENFORCER_DEBIAN_MIRROR" in http://*) \
  find /etc/apt -type f \( -name '*.list' -o -name '*.sources' \) \
    -exec sed -i "s|http://deb.debian.org/debian|${RUNTIME_ENFORCER_DEBIAN_MIRROR%/}|" {} + ;; esac

# This layer does not depend on the other sources, so the engine reuses it.
COPY tools/host/with-setup.sh tools/host/
ARG ARCHIVE_ARCHITECTURE
ENV ARCHIVE_ARCHITECTURE=$ARCHIVE_ARCHITECTURE
RUN apt-get -q update && DEBIAN_FRONTEND=noninteractive \
  apt-get -q install -y --no-install-recommends $(tools/host/with-setup.sh --for release --missing)

COPY . .
ENTRYPOINT ["tools/host/with-setup.sh", "--for", "release", "node", "tools/release/images/main.ts"]
