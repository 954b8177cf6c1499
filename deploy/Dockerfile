# The images of the server and the operator:
#   docker build --file deploy/Dockerfile --target server --tag ensemble.dev/zabra:dev .
#   docker build --file deploy/Dockerfile --target shell --tag ensemble.dev/zabra:dev-shell .
#   docker build --file deploy/Dockerfile --target operator --tag ensemble.dev/zabra-operator:dev .
# `cargo xtask image` builds them without a container engine, and tests/compose/run.py compares the results.
FROM rust:1.100-alpine AS build
RUN apk add --no-cache musl-dev gcc make
WORKDIR /src
COPY . .
RUN cargo build --release --locked -p zabra -p zabra-operator && cargo xtask licenses

FROM debian:12-slim AS shell-packages
RUN apt-get update && apt-get download bash-static busybox-static \
    && for package in *.deb; do dpkg-deb --extract "$package" /packages; done

FROM build AS shell-files
COPY --from=shell-packages /packages/bin/busybox /shell/bin/
COPY --from=shell-packages /packages/bin/bash-static /shell/bin/bash
COPY --from=shell-packages /packages/usr/share/doc/bash-static/copyright /shell/LICENSES.bash
COPY --from=shell-packages /packages/usr/share/doc/busybox-static/copyright /shell/LICENSES.busybox
RUN ["/shell/bin/busybox", "sh", "/src/deploy/shell/assemble.sh", "/shell"]

FROM build AS volume
RUN ["install", "-d", "-o", "10001", "-g", "0", "-m", "0770", "/volume/data", "/volume/superuser"]

FROM scratch AS base
# `cargo xtask manifest` copies the version from Cargo.toml.
LABEL org.opencontainers.image.version="0.2.0" \
      org.opencontainers.image.licenses="Apache-2.0"
WORKDIR /

FROM base AS operator
LABEL org.opencontainers.image.title="Zabra operator" \
      org.opencontainers.image.description="Runs Zabra ensembles on Kubernetes and keeps their quorum"
COPY --from=build /src/target/release/zabra-operator /src/target/licenses/zabra-operator/ /
USER 10001:10001
EXPOSE 8080
ENTRYPOINT ["/zabra-operator"]
CMD ["run"]

FROM base AS server
LABEL org.opencontainers.image.title="Zabra" \
      org.opencontainers.image.description="A server that is compatible with Apache ZooKeeper 3.9"
COPY --from=volume /volume/ /
COPY --from=build /src/target/release/zabra /src/target/licenses/zabra/ /
# The server starts as root, changes the owner of the data directories to user 10001, and continues as that user.
EXPOSE 2181 2888 3888 8080
VOLUME ["/data"]
ENTRYPOINT ["/zabra"]
CMD ["container"]

FROM server AS shell
COPY --from=shell-files /shell/ /
ENV ZOO_CONF_DIR=/conf ZOO_DATA_DIR=/data ZOO_DATA_LOG_DIR=/datalog ZOO_LOG_DIR=/logs
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["zkServer.sh", "start-foreground"]
