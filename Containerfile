# The images of `cargo xtask package`, for those who have Docker or Podman: docs/install.md
#   docker build --file Containerfile --tag localhost/heartprobe .
#   docker build --file Containerfile --tag localhost/heartprobe-agent --target agent .

# For checks and actions that run commands, name a base with a shell: --build-arg BASE=debian:12-slim
ARG BASE=scratch

FROM rust:1.100-bookworm AS sources
WORKDIR /src
COPY . .

FROM sources AS build-agent
RUN cargo xtask package --image-files heartprobe-agent && mv target/package/root /image && mkdir /empty

FROM $BASE AS agent
COPY --from=build-agent /image/ /
COPY --from=build-agent --chown=65532:65532 /empty /run/heartprobe-agent
LABEL org.opencontainers.image.title="heartprobe-agent" org.opencontainers.image.licenses="MIT OR Apache-2.0"
USER 65532:65532
EXPOSE 4862/udp
ENTRYPOINT ["/usr/bin/heartprobe-agent"]
CMD ["agent"]

FROM sources AS build
RUN cargo xtask package --image-files heartprobe && mv target/package/root /image && mkdir /empty

FROM $BASE
COPY --from=build /image/ /
COPY --from=build --chown=65532:65532 /empty /var/lib/heartprobe
COPY --from=build --chown=65532:65532 /empty /run/heartprobe-agent
LABEL org.opencontainers.image.title="heartprobe" org.opencontainers.image.licenses="MIT OR Apache-2.0"
USER 65532:65532
EXPOSE 4862/udp 4863/udp 9862/tcp
VOLUME /var/lib/heartprobe
HEALTHCHECK --interval=10s --timeout=5s CMD ["/usr/bin/heartprobe", "health"]
ENTRYPOINT ["/usr/bin/heartprobe"]
CMD ["run", "--web.listen-address", ":9862"]
