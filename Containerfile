# An image that replaces apache/activemq-classic. See docs/kubernetes.md.
#
#   docker build -f Containerfile -t quorate .
#   podman build --format docker -t quorate .     (the default format has no health checks)
FROM docker.io/library/golang:1.27 AS build
# The build context has no .git, so the default version is the number without the commit.
ARG VERSION
WORKDIR /src
COPY . .
RUN make build VERSION="$VERSION" && deploy/container/rootfs.sh bin/quorate /rootfs && mkdir -p -m 1777 /volume/data

FROM scratch
COPY --from=build /rootfs /
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# Every uid can create its files in /data. The node keeps other users out of its store.
COPY --from=build --chown=65532:0 /volume /
USER 65532:65532
VOLUME /data
EXPOSE 61616 5672 61613 1883 61614 8161 61619
ENV ACTIVEMQ_INSTALL_PATH=/opt ACTIVEMQ_HOME=/opt/apache-activemq ACTIVEMQ_OPTS=-Djetty.host=0.0.0.0 QUORATE_DATA=/data PATH=/opt/apache-activemq/bin:/usr/bin:/bin
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --start-period=60s CMD ["/quorate", "status", "--ready"]
ENTRYPOINT ["/quorate"]
CMD ["console"]
