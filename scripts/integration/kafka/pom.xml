<!-- The Kafka broker that ../relay.sh runs. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>io.orrery</groupId>
  <artifactId>relay-test-broker</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <!-- It must match the version of slf4j-api that Kafka uses. -->
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
