import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.SQLExceptionOverride;
import java.sql.SQLException;

/** HikariCP writes row after row. */
public class Pool {

  public static class LeaveReaders implements SQLExceptionOverride {

    @java.lang.Override
    public Override adjudicate(SQLException error) {
      int code = error.getErrorCode();
      return code == 1290 || code == 1792 || code == 1836 ? Override.MUST_EVICT : Override.CONTINUE_EVICT;
    }
  }

  public static void main(String[] arguments) throws Exception {
    var config = new HikariConfig();
    var place = "mysql://" + arguments[0] + ":" + arguments[1] + "/" + arguments[4] + "?allowPublicKeyRetrieval=true";
    config.setJdbcUrl((arguments[5].equals("aws") ? "jdbc:aws-wrapper:" : "jdbc:") + place);
    config.setUsername(arguments[2]);
    config.setPassword(arguments[3]);
    if (arguments[5].equals("taught")) config.setExceptionOverrideClassName(LeaveReaders.class.getName());
    if (arguments[5].equals("aws")) config.setExceptionOverrideClassName(
      "software.amazon.jdbc.util.HikariCPSQLException"
    );
    try (var pool = new HikariDataSource(config)) {
      while (true) {
        try (var connection = pool.getConnection(); var statement = connection.createStatement()) {
          statement.executeUpdate("INSERT INTO orders (pool) VALUES ('hikari')");
          System.out.println("ok");
        } catch (SQLException error) {
          System.out.println(error.getErrorCode());
        }
        Thread.sleep(100);
      }
    }
  }
}
