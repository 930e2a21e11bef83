import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.testcontainers.junit.jupiter.Container;
import org.testcontainers.junit.jupiter.Testcontainers;
import org.testcontainers.mysql.MySQLContainer;
import org.testcontainers.utility.DockerImageName;

/** Tests as people write them for mysql:8.0 with Testcontainers; only the image's name is another one. */
@Testcontainers
class MysqlTest {

  private static final DockerImageName IMAGE = DockerImageName.parse(System.getenv("IMAGE")).asCompatibleSubstituteFor(
    "mysql"
  );

  @Container
  private final MySQLContainer mysql = new MySQLContainer(IMAGE)
    .withDatabaseName("shop")
    .withCommand("--max_connections=321")
    .withInitScript("schema.sql");

  @Test
  void optionsAndScriptsCount() throws SQLException {
    assertEquals("shop 321 first", ask("SELECT CONCAT_WS(' ', DATABASE(), @@max_connections, name) FROM stuff"));
  }

  /** What mysql:8.0 has not: the writer dies, and the next write finds another one behind the same port. */
  @Test
  void writesGoOnAfterFailover() throws Exception {
    var writer = ask("SELECT @@aurora_server_id");
    assertEquals(0, mysql.execInContainer("borealis-node", "playground", "kill", writer).getExitCode());
    var end = Instant.now().plus(Duration.ofSeconds(30));
    while (true) {
      try (var connection = connect(); var statement = connection.createStatement()) {
        assertEquals(1, statement.executeUpdate("INSERT INTO stuff VALUES ('second')"));
        break;
      } catch (SQLException error) {
        if (Instant.now().isAfter(end)) throw error;
        Thread.sleep(50);
      }
    }
    assertNotEquals(writer, ask("SELECT @@aurora_server_id"));
  }

  private Connection connect() throws SQLException {
    return DriverManager.getConnection(mysql.getJdbcUrl(), mysql.getUsername(), mysql.getPassword());
  }

  private String ask(String question) throws SQLException {
    try (
      var connection = connect();
      var statement = connection.createStatement();
      var rows = statement.executeQuery(question)
    ) {
      rows.next();
      return rows.getString(1);
    }
  }
}
