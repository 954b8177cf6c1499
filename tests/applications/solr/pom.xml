<?xml version="1.0" encoding="UTF-8"?>
<!-- Solr as tests/applications runs it, every version pinned. The jars come with

       mvn -q -f tests/applications/solr/pom.xml dependency:copy-dependencies -DoutputDirectory=DIRECTORY -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.ensemble</groupId>
  <artifactId>solr-application</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <dependencies>
    <!-- The nodes are solr-core's; this has what starts them in a program. -->
    <dependency>
      <groupId>org.apache.solr</groupId>
      <artifactId>solr-test-framework</artifactId>
      <version>9.10.1</version>
    </dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
      </plugin>
    </plugins>
  </build>
</project>
