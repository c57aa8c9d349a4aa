<?xml version="1.0" encoding="UTF-8"?>
<!-- The jars of one version of Apache Kafka's client, which the command line names (numbered-clients.ts). -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>meridian.peers</groupId>
  <artifactId>numbered-clients</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <!-- It logs to standard error. It comes first, so that Maven chooses its version of slf4j-api. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-clients</artifactId>
      <version>${client.version}</version>
    </dependency>
  </dependencies>
</project>
