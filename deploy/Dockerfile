# syntax=docker/dockerfile:1
# Builds the image from the repository's root:
#
#   docker build -f deploy/Dockerfile -t dibs .

FROM rust:1.100.1-slim-trixie AS build
# Uses the image's compiler. Without this, rustup would download the components of rust-toolchain.toml.
ENV RUSTUP_TOOLCHAIN=1.100.1
WORKDIR /src
COPY . .
# The caches keep compiled dependencies between builds on the same machine.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --release --locked --package dibs --bin dibs \
    && install -D --strip target/release/dibs /out/dibs \
    && mkdir /out/data

# glibc and libgcc, without a shell or a package manager. Must have at least the glibc of the build image.
FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /out/dibs /usr/local/bin/dibs
COPY LICENSE deploy/THIRD-PARTY-NOTICES.txt /usr/share/doc/dibs/
# A new volume takes the owner of this folder.
COPY --from=build --chown=65532:65532 /out/data /var/lib/dibs
VOLUME /var/lib/dibs
# The same for the volume to which a restore exports the log (docs/disaster-recovery.md).
COPY --from=build --chown=65532:65532 /out/data /saved
# Dibs creates the folder `data` with mode 0700. The mode of the volume itself depends on the platform.
ENV DIBS_DATA=/var/lib/dibs/data DIBS_LISTEN=0.0.0.0:8080
EXPOSE 8080
# The server answers this call when it has read the log. If you change the port, set DIBS_URL too.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m --start-interval=1s CMD ["dibs", "campaign", "list"]
USER 65532:65532
ENTRYPOINT ["dibs"]
CMD ["serve"]
