# syntax=docker/dockerfile:1
# One image for every role. From the repository's root: docker build -f deploy/Dockerfile -t bonghwa .

# The version of rust-toolchain.toml, which stays outside: rustup would fetch components that no build needs.
FROM rust:1.95.0-trixie AS build
# For RocksDB's bindings; compilers and make are in the base.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends clang libclang-dev \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# For `bonghwa --version`, because the context has no git history: --build-arg GIT_COMMIT=$(git rev-parse HEAD)
ARG GIT_COMMIT
# The workspace's release profile. The caches outlive a build, so that the next one is short.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/target \
    --mount=type=cache,target=/tools \
    CARGO_TARGET_DIR=/target BONGHWA_CACHE=/tools cargo xtask build \
 && install --strip --mode=0755 /target/release/bonghwa /usr/local/bin/bonghwa

FROM debian:trixie-slim
# ca-certificates: TLS to object stores. curl: health checks, the chart's drain script and its test.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends ca-certificates curl libstdc++6 \
 && rm -rf /var/lib/apt/lists/* \
 && useradd --system --uid 10001 --user-group --no-create-home --home-dir /var/lib/bonghwa bonghwa \
 && install --directory --owner=bonghwa --group=bonghwa --mode=0750 /var/lib/bonghwa
COPY --from=build /usr/local/bin/bonghwa /usr/local/bin/bonghwa
# A number, so that Kubernetes can tell that it is not root.
USER 10001:10001
WORKDIR /var/lib/bonghwa
VOLUME /var/lib/bonghwa
EXPOSE 4317 4318 7800 7801
ENTRYPOINT ["bonghwa"]
CMD ["serve", "--data-dir=/var/lib/bonghwa"]
