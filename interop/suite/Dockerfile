# The node for libp2p's interop suite. The build context is the root of the repository.

# Both stages are of one Debian release, so that their C libraries match.
FROM rust:1.100-slim-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --locked --release --manifest-path interop/Cargo.toml --bin suite-node

FROM debian:bookworm-slim
COPY --from=build /src/interop/target/release/suite-node /usr/local/bin/suite-node
ENTRYPOINT ["suite-node"]
