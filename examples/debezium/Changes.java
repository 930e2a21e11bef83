import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.io.StringReader;
import java.util.Map;
import java.util.Properties;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Prints each row of the database `app`, and then each change, as JSON. Arguments are properties, as NAME=VALUE. */
public class Changes {

  private static final String DEFAULTS = """
  name=borealis
  topic.prefix=borealis
  connector.class=io.debezium.connector.mysql.MySqlConnector
  database.hostname=127.0.0.1
  database.user=admin
  database.server.id=1001
  database.include.list=app
  include.schema.changes=false
  tombstones.on.delete=false
  converter.schemas.enable=false
  offset.storage.file.filename=offsets.dat
  offset.flush.interval.ms=0
  schema.history.internal=io.debezium.storage.file.history.FileSchemaHistory
  schema.history.internal.file.filename=schema-history.dat
  connect.keep.alive.interval.ms=3000
  retriable.restart.connector.wait.ms=1000
  """;

  public static void main(String[] arguments) throws IOException, ClassNotFoundException {
    System.getProperties().putIfAbsent("org.slf4j.simpleLogger.logFile", "debezium.log");
    // The binary log client has its own logger, which prints every connection.
    Logger.getLogger("").setLevel(Level.WARNING);
    Properties properties = new Properties();
    properties.load(new StringReader(DEFAULTS + String.join("\n", arguments)));
    properties.setProperty("database.password", System.getenv("MYSQL_PWD"));
    if (properties.remove("resume.at") instanceof String position) {
      moveOffset(properties.getProperty("offset.storage.file.filename"), position.split(":"));
    }
    DebeziumEngine.create(Json.class)
      .using(properties)
      .notifying(change -> System.out.println(change.value()))
      .using(Changes::exitOnFailure)
      .build()
      .run();
  }

  /** Replaces the stored position by the FILE:POSITION of `resume.at`, which a blue/green switchover publishes. */
  @SuppressWarnings("unchecked")
  private static void moveOffset(String path, String[] position) throws IOException, ClassNotFoundException {
    Map<byte[], byte[]> offsets;
    try (var input = new ObjectInputStream(new FileInputStream(path))) {
      offsets = (Map<byte[], byte[]>) input.readObject();
    }
    String offset = "{\"file\":\"%s\",\"pos\":%d}".formatted(position[0], Long.parseLong(position[1]));
    offsets.replaceAll((connector, old) -> offset.getBytes());
    try (var output = new ObjectOutputStream(new FileOutputStream(path))) {
      output.writeObject(offsets);
    }
  }

  private static void exitOnFailure(boolean success, String message, Throwable error) {
    if (!success) {
      System.err.println("Debezium has stopped: " + (error == null ? message : error.getMessage()));
      System.err.println("See debezium.log. For a new snapshot, delete offsets.dat and schema-history.dat.");
      Runtime.getRuntime().halt(1);
    }
  }
}
