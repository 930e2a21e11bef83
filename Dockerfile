# One image serves as a replacement for the MySQL image and, on Kubernetes, runs the operator and the nodes.
FROM rust:1.100-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3 mariadb-client busybox-static zstd ca-certificates && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# release or debug
ARG PROFILE=release
# The number of Cargo's jobs. By default, as many as fit into the available memory.
ARG JOBS
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --profile "$(echo "$PROFILE" | sed s/^debug$/dev/)" --config .cargo/optimized.toml \
        --locked -p packages --bins --jobs "${JOBS:-$(packages/build_jobs.sh)}" \
    && packages/files.sh /out "target/$PROFILE/borealis"

# packages/archive.py also reads this stage, to build the image without Docker.
FROM scratch
COPY --from=build /out/ /
ENV PATH=/usr/local/bin:/usr/bin MYSQL_MAJOR=8.0 BOREALIS_PLAYGROUND_DIR=/var/lib/mysql
EXPOSE 3306 3307 3308 3309 3310 7400 8080
VOLUME ["/var/lib/mysql"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s CMD ["borealis-node", "container", "--health-check", "--default-socket=/var/run/mysqld/mysqld.sock"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mysqld"]
