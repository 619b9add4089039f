# The store as an image that takes the place of etcd's. See docs/install.md.
ARG BASE=docker.io/library/debian:12-slim

FROM $BASE AS build
WORKDIR /src
COPY . .
RUN tools/build-packages

FROM $BASE
RUN --mount=from=build,source=/src/build/packages,target=/packages \
    useradd --uid 2379 --user-group --home-dir /var/lib/pintle --shell /usr/sbin/nologin pintle \
    && apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
        /packages/pintle_*.deb /packages/pintle-client_*.deb \
    && rm -rf /var/lib/apt/lists/* \
    && ln -s /usr/lib/pintle/bin/* /usr/local/bin/ \
    && install -d -m 700 -o pintle -g pintle /var/lib/etcd /etcd-data
COPY tools/install/entrypoint /usr/lib/pintle/entrypoint

USER 2379:2379
# The default data directory is below this one. ETCD_DATA_DIR would conflict with --data-dir.
WORKDIR /var/lib/etcd
VOLUME /var/lib/etcd
EXPOSE 2379 2380
ENTRYPOINT ["/usr/lib/pintle/entrypoint"]
