<!-- SchemaCrawler and its driver; Maven only fetches them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.borealis</groupId><artifactId>tools</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>com.mysql</groupId><artifactId>mysql-connector-j</artifactId><version>9.7.0</version></dependency>
    <dependency><groupId>us.fatehi</groupId><artifactId>schemacrawler-commandline</artifactId><version>16.26.3</version></dependency>
    <dependency><groupId>us.fatehi</groupId><artifactId>schemacrawler-text</artifactId><version>16.26.3</version></dependency>
    <dependency><groupId>us.fatehi</groupId><artifactId>schemacrawler-mysql</artifactId><version>16.26.3</version></dependency>
  </dependencies>
</project>
