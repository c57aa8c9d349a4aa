#!/bin/sh
# Creates the agents' user and database. Patroni runs this script once, with the superuser's connection string.
set -e
# Patroni sets this name only after the script. Agents can connect earlier, and must not commit without a standby.
data=$(/opt/meridian/postgresql/psql --no-align --tuples-only --command 'SHOW data_directory' "$1")
echo "synchronous_standby_names = '__patroni_strict_sync_replica_placeholder__'" >> "$data/postgresql.conf"
exec /opt/meridian/postgresql/psql --quiet --set ON_ERROR_STOP=1 "$1" << 'END'
SELECT FROM pg_reload_conf();
-- There is no standby yet.
SET synchronous_commit = local;
-- A failed statement would be logged with the password.
SET log_min_error_statement = panic;
\set password `cat /etc/meridian/secrets/agents.password`
CREATE ROLE meridian LOGIN PASSWORD :'password';
CREATE DATABASE meridian OWNER meridian;
END
