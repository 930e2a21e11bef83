// Applies a directory of migrations with Flyway. Arguments: port, user, database, directory.
// The program prints "ready" and waits for a line of input, so that several processes can begin together.
import java.util.logging.LogManager;
import org.flywaydb.core.Flyway;

public class FlywayMigrate {

  public static void main(String[] args) throws Exception {
    LogManager.getLogManager().reset();
    var url = "jdbc:mysql://127.0.0.1:" + args[0] + "/" + args[2];
    var flyway = Flyway.configure()
      .dataSource(url, args[1], System.getenv("MYSQL_PWD"))
      .locations("filesystem:" + args[3])
      .load();
    System.out.println("ready");
    System.in.read();
    System.out.println("succeeded, migrations applied: " + flyway.migrate().migrationsExecuted);
  }
}
