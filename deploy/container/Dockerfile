# Build this image with scripts/release/image.sh, which prepares the build context.
FROM scratch

LABEL org.opencontainers.image.title="Orrery" \
      org.opencontainers.image.description="A job orchestrator in one binary" \
      org.opencontainers.image.url="https://github.com/orrery-io/orrery" \
      org.opencontainers.image.source="https://github.com/orrery-io/orrery" \
      org.opencontainers.image.documentation="https://github.com/orrery-io/orrery/tree/main/docs" \
      org.opencontainers.image.licenses="MIT"

COPY root/ /
# A new named volume inherits the owner of /var/lib/orrery.
COPY --chown=65532:65532 state/ /var/lib/

# Kubernetes can enforce runAsNonRoot only for a numeric user.
USER 65532:65532
WORKDIR /var/lib/orrery
# The data is in a subdirectory of the volume, because a node writes rescue files next to its data directory.
ENV PATH=/usr/bin HOME=/var/lib/orrery ORRERY_DATA=/var/lib/orrery/data
# A published port cannot reach the container's loopback address. On any other address, `orrery dev` requires a token.
ENV ORRERY_DEV_HTTP=:7700
EXPOSE 7700 7701 7701/udp
ENTRYPOINT ["/usr/bin/orrery"]
# CI systems often cannot pass a command to a service container.
CMD ["dev"]
