// Run in the directory of pom.xml: borealis-node playground run -- mvn test
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.sql.SQLException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(Isolation.class)
class OrdersTest {

  // The column request_id is unique, so a test would fail on another test's order.
  static void insertOrder() throws SQLException {
    try (var connection = Isolation.connect(); var statement = connection.createStatement()) {
      statement.execute("INSERT INTO orders (request_id) VALUES ('a')");
    }
  }

  static int countOrders() throws SQLException {
    try (var connection = Isolation.connect(); var statement = connection.createStatement()) {
      var rows = statement.executeQuery("SELECT COUNT(*) FROM orders");
      rows.next();
      return rows.getInt(1);
    }
  }

  @Test
  void orderIsStored() throws SQLException {
    insertOrder();
    assertEquals(1, countOrders());
  }

  @Test
  void orderIsStoredAlthoughTheReplyIsLost() throws SQLException {
    Isolation.alterSystem("SIMULATE DISCONNECT AFTER COMMIT ON orders");
    var error = assertThrows(SQLException.class, OrdersTest::insertOrder);
    assertEquals("08S01", error.getSQLState());
    assertEquals(1, countOrders());
  }
}
