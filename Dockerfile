# The program `septa`. docs/cli/kubernetes.md shows how to use the image.

# The Rust that Cargo.toml declares. Both stages are of one Debian release, so that their C libraries match.
FROM rust:1.100-slim-bookworm AS build
# Further features of septa-cli, as in `docker build --build-arg FEATURES=...`.
ARG FEATURES=""
WORKDIR /src
COPY . .
RUN cargo build --locked --release -p septa-cli --features "$FEATURES"

FROM debian:bookworm-slim
RUN useradd --uid 65532 --user-group --create-home septa
# The slim image has no root certificates, which `--snapshots s3://` and `wss://` need.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /src/target/release/septa /usr/local/bin/septa
# A number, because Kubernetes cannot check `runAsNonRoot` for a name.
USER 65532
WORKDIR /home/septa
EXPOSE 4001 9100
# Without a shell in between, so that septa is process 1 and gets SIGTERM.
ENTRYPOINT ["septa"]
CMD ["--help"]
