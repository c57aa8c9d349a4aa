# A node of Meridian's database. `meridian init` adds the files of terraform/modules/postgres-config/node to this folder.
FROM docker.io/library/debian:13-slim
COPY install_database.sh requirements.txt postgres-version.txt /opt/meridian/
# The script masks the packages' services, but a container has no systemd. The user's id is fixed, because it owns the volume.
RUN useradd --system --uid 70 --user-group --home-dir /var/lib/postgresql postgres \
    && ln -s /bin/true /usr/local/sbin/systemctl \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive sh /opt/meridian/install_database.sh \
    && rm -rf /usr/local/sbin/systemctl /var/lib/apt/lists
COPY . /opt/meridian/
# COPY keeps the files' modes, which depend on the user's umask.
RUN chmod -R go+rX /opt/meridian
WORKDIR /opt/meridian
CMD ["sh", "/opt/meridian/start.sh"]
