import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

class Isolation implements BeforeEachCallback, AfterEachCallback {

  @Override
  public void beforeEach(ExtensionContext context) throws SQLException {
    alterSystem("BEGIN TEST");
  }

  @Override
  public void afterEach(ExtensionContext context) throws SQLException {
    alterSystem("END TEST");
  }

  /** Uses its own connection, because a fault rule never matches the connection that added it. */
  static void alterSystem(String sql) throws SQLException {
    try (var connection = connect(); var statement = connection.createStatement()) {
      statement.execute("ALTER SYSTEM " + sql);
    }
  }

  static Connection connect() throws SQLException {
    return DriverManager.getConnection(
      System.getenv("SPRING_DATASOURCE_URL"),
      System.getenv("SPRING_DATASOURCE_USERNAME"),
      System.getenv("SPRING_DATASOURCE_PASSWORD")
    );
  }
}
