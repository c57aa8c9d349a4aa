#!/bin/sh
# Captures the goldens of this folder anew from Kafka's own Java classes. Needs Java 25 and Maven; see README.md.
# capture.sh --old captures the versions that Kafka 4.0 has removed, from Kafka 3.9.
# capture.sh --messages DIR only puts Kafka's message descriptions (common/message/*.json of the same jar) into DIR.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
jars=$(mktemp -d)
trap 'rm -rf "$jars"' EXIT
download() {
  mvn -q -B -f "$here/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
    -DoutputDirectory="$jars" "$@"
}
case "${1:-}" in
  --messages)
    download
    mkdir -p "$2"
    cd "$2"
    jar xf "$jars"/kafka-clients-*.jar common/message
    mv common/message/*.json .
    rm -r common
    ;;
  --old)
    download -Dkafka.version=3.9.1
    sed 's/common\.record\.internal/common.record/' "$here/Capture.java" > "$jars/Capture.java"
    java -cp "$jars/*" "$jars/Capture.java" "$here"
    ;;
  *)
    download
    java -cp "$jars/*" "$here/Capture.java" "$here"
    ;;
esac
