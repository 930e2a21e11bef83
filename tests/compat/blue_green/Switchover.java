import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Properties;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Inserts rows through the blue/green plugin of AWS's JDBC wrapper until its input ends, and prints each result. */
public class Switchover {

  private static final Logger PLUGIN = Logger.getLogger("software.amazon.jdbc.plugin.bluegreen");

  public static void main(String[] arguments) throws Exception {
    PLUGIN.setLevel(Level.FINEST);
    Logger.getLogger("").getHandlers()[0].setLevel(Level.FINEST);
    var properties = new Properties();
    properties.put("user", arguments[1]);
    properties.put("password", arguments[2]);
    properties.put("wrapperPlugins", "bg,failover2,efm2");
    properties.put("bgBaselineMs", "1000");
    properties.put("connectTimeout", "3000");
    properties.put("sslMode", "VERIFY_CA");
    properties.put("trustCertificateKeyStoreUrl", "file:" + arguments[3] + ".p12");
    properties.put("trustCertificateKeyStorePassword", "changeit");
    Connection connection = null;
    for (var id = 1; System.in.available() == 0; id++) {
      try {
        if (connection == null || connection.isClosed()) {
          connection = DriverManager.getConnection("jdbc:aws-wrapper:mysql://" + arguments[0] + "/app", properties);
        }
        try (var insert = connection.prepareStatement("INSERT INTO writes VALUES ('JDBC', ?, @@server_uuid)")) {
          insert.setInt(1, id);
          insert.executeUpdate();
        }
        System.out.println("written " + id);
      } catch (SQLException error) {
        System.out.println("failed " + id + " " + error.getSQLState() + " " + error.getErrorCode());
        // After a failover, the wrapper keeps the connection usable.
        if (connection != null && !"08S02".equals(error.getSQLState())) {
          connection.abort(Runnable::run);
          connection = null;
        }
      }
      Thread.sleep(20);
    }
    System.exit(0);
  }
}
