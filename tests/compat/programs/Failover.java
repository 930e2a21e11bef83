// Writes a row after the other through AWS's JDBC driver until its input ends, and says what happens to it when writers fail.
import java.io.StringReader;
import java.sql.*;
import java.util.*;

public class Failover {

  static void out(String name, Object value) {
    System.out.println(name + " " + value);
    System.out.flush();
  }

  public static void main(String[] args) throws Exception {
    java.util.logging.LogManager.getLogManager().reset();
    var all = new Properties();
    // What does not depend on the cluster.
    all.load(
      new StringReader(
        """
        wrapperDialect=aurora-mysql
        wrapperPlugins=initialConnection,auroraConnectionTracker,readWriteSplitting,failover2,efm2
        failureDetectionTime=2000
        failureDetectionInterval=500
        failureDetectionCount=3
        monitoring-connectTimeout=1000
        monitoring-socketTimeout=1000
        connectTimeout=3000
        socketTimeout=5000
        sslMode=VERIFY_IDENTITY
        trustCertificateKeyStorePassword=changeit
        """
      )
    );
    all.put("user", args[2]);
    all.put("password", args[3]);
    all.put("clusterInstanceHostPattern", "?." + args[6] + ":" + args[1]);
    all.put("trustCertificateKeyStoreUrl", "file:" + args[5] + ".p12");
    var db = DriverManager.getConnection("jdbc:aws-wrapper:mysql://" + args[0] + ":" + args[1] + "/" + args[4], all);
    try (var made = db.createStatement()) {
      made.execute("CREATE TABLE java (n INT PRIMARY KEY)");
    }
    var sure = new ArrayList<Integer>();
    var failed = false;
    var last = System.nanoTime();
    for (var n = 1; System.in.available() == 0; n++) {
      try (var write = db.prepareStatement("INSERT INTO java VALUES (?)")) {
        write.setInt(1, n);
        write.executeUpdate();
        sure.add(n);
        if (failed || n == 1) {
          out("written", (System.nanoTime() - last) / 1_000_000);
          db.setReadOnly(true);
          out("reader", ask(db));
          db.setReadOnly(false);
          out("writer", ask(db));
        }
        failed = false;
        last = System.nanoTime();
      } catch (SQLException error) {
        failed = true;
        out("exception", error.getMessage());
      }
      Thread.sleep(20);
    }
    var there = new HashSet<Integer>();
    try (var made = db.createStatement(); var rows = made.executeQuery("SELECT n FROM java")) {
      while (rows.next()) there.add(rows.getInt(1));
    }
    out("acknowledged", sure.size());
    out(
      "lost",
      sure
        .stream()
        .filter(n -> !there.contains(n))
        .count()
    );
    System.exit(0);
  }

  static String ask(Connection db) throws SQLException {
    try (
      var made = db.createStatement();
      var row = made.executeQuery("SELECT @@innodb_read_only, @@aurora_server_id")
    ) {
      row.next();
      return row.getString(1) + " " + row.getString(2);
    }
  }
}
