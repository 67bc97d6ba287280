# The container image. It can replace apache/kafka in compose files and with testcontainers:
#
#     podman build --format docker --tag minikafka --tag minikafka:8.0.0 .    (or: docker build --file Containerfile ...)
#     podman run --publish 127.0.0.1:9092:9092 minikafka
#
# testcontainers for Python and Node.js need the second tag: they read it as a version of Confluent's image.

FROM docker.io/library/python:3.15-slim AS build
COPY . /source
RUN /source/cli/container/image/install

FROM docker.io/library/python:3.15-slim
# The base image has no bytecode, and the user cannot write any: each process would compile its imports.
RUN useradd --uid 1000 --gid 0 --no-create-home appuser \
    && mkdir -p /mnt/shared/config \
    && python3 -m compileall -q -x '/(test|tests|idlelib|tkinter|turtledemo|site-packages)/' \
        "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
# A new volume at wurstmeister's /kafka or at one of Bitnami's paths inherits these permissions; see
# cli/container/bitnami.py.
RUN install -d -m 1777 /kafka /bitnami /bitnami/kafka /bitnami/kafka/data && touch /bitnami/kafka/data/.minikafka-image
COPY --from=build --chown=1000:0 /opt/kafka /opt/kafka
COPY --from=build --chown=1000:0 /etc/kafka /etc/kafka
COPY --from=build --chown=1000:0 /etc/confluent /etc/confluent
COPY --from=build --chown=1000:0 /var/lib/kafka /var/lib/kafka
COPY --from=build /opt/minikafka /opt/minikafka
# Confluent's image has the tools in /usr/bin, and a login shell resets PATH.
RUN ln -s /opt/kafka/bin/kafka-* /opt/minikafka/bin/minikafka /usr/bin/
ENV PATH=/opt/minikafka/bin:/opt/kafka/bin:$PATH PYTHONUNBUFFERED=1

USER 1000
WORKDIR /var/lib/kafka/data
VOLUME /var/lib/kafka/data
EXPOSE 9092
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s CMD ["/etc/kafka/docker/healthy"]
CMD ["/etc/kafka/docker/run"]
