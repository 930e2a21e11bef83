// Run in the directory of pom.xml: borealis-node playground run --init ../schema.sql -- mvn test
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class OrdersTest {

  // Each class has its own database, so classes can run in parallel.
  static final String DATABASE = "orders_test";

  static Connection connect(String database) throws SQLException {
    var env = System.getenv();
    var url = "jdbc:mysql://%s:%s/%s".formatted(env.get("MYSQL_HOST"), env.get("MYSQL_TCP_PORT"), database);
    return DriverManager.getConnection(url, env.get("MYSQL_USER"), env.get("MYSQL_PWD"));
  }

  static void execute(String database, String sql) throws SQLException {
    try (var connection = connect(database); var statement = connection.createStatement()) {
      statement.execute(sql);
    }
  }

  static int countOrders() throws SQLException {
    try (var connection = connect(DATABASE); var statement = connection.createStatement()) {
      var rows = statement.executeQuery("SELECT COUNT(*) FROM orders");
      rows.next();
      return rows.getInt(1);
    }
  }

  @BeforeAll
  static void createDatabase() throws SQLException {
    execute("", "CREATE DATABASE IF NOT EXISTS " + DATABASE + " FROM TEMPLATE app");
  }

  @BeforeEach
  void resetDatabase() throws SQLException {
    execute("", "ALTER SYSTEM END SIMULATION IN DATABASE " + DATABASE);
    execute("", "RESET DATABASE " + DATABASE);
  }

  @Test
  void orderIsStored() throws SQLException {
    execute(DATABASE, "INSERT INTO orders (request_id) VALUES ('a')");
    assertEquals(1, countOrders());
  }

  @Test
  void orderIsStoredAlthoughTheReplyIsLost() throws SQLException {
    execute("", "ALTER SYSTEM SIMULATE DISCONNECT AFTER COMMIT IN DATABASE " + DATABASE);
    var error = assertThrows(SQLException.class, () ->
      execute(DATABASE, "INSERT INTO orders (request_id) VALUES ('a')")
    );
    assertEquals("08S01", error.getSQLState());
    assertEquals(1, countOrders());
  }
}
