// Changes of a schema through Flyway and Liquibase: up, checked, changed again and back; one line for each thing done.
import java.nio.file.*;
import java.sql.*;
import java.util.*;
import liquibase.*;
import liquibase.database.DatabaseFactory;
import liquibase.database.jvm.JdbcConnection;
import liquibase.diff.*;
import liquibase.diff.compare.CompareControl;
import liquibase.resource.DirectoryResourceAccessor;
import liquibase.snapshot.*;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;

public class Migrations {

  static final Map<String, String> FLYWAY = Map.of(
    "V1__first.sql",
    "CREATE TABLE a (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(10) NOT NULL, n DECIMAL(6,2)) COMMENT 'é'; INSERT INTO a (v, n) VALUES ('1', 1.25), ('22', NULL);\nCREATE TABLE b (id INT PRIMARY KEY, a INT, FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE);",
    "V2__types.sql",
    "ALTER TABLE a MODIFY v INT NOT NULL, ADD COLUMN w ENUM('x','y') DEFAULT 'y' AFTER id, ADD INDEX by_v (v), CHANGE n m DOUBLE;\nRENAME TABLE b TO c;",
    "V3__programs.sql",
    "DELIMITER //\nCREATE PROCEDURE fill(IN many INT) BEGIN DECLARE i INT DEFAULT 0; WHILE i < many DO INSERT INTO c VALUES (i, 1); SET i = i + 1; END WHILE; END //\nCREATE TRIGGER t BEFORE INSERT ON c FOR EACH ROW BEGIN SET NEW.a = COALESCE(NEW.a, 2); END //\nDELIMITER ;\nCALL fill(${many});\nINSERT INTO c VALUES (100, NULL);",
    "R__view.sql",
    "CREATE OR REPLACE VIEW seen AS SELECT a.v, COUNT(c.id) AS n FROM a LEFT JOIN c ON c.a = a.id GROUP BY a.id, a.v;"
  );
  static final String LIQUIBASE = """
  databaseChangeLog:
  - changeSet: {id: 1, author: x, changes: [
      {createTable: {tableName: person, remarks: who, columns: [
        {column: {name: id, type: BIGINT, autoIncrement: true, constraints: {primaryKey: true, nullable: false}}},
        {column: {name: name, type: "VARCHAR(50)", constraints: {nullable: false, unique: true, uniqueConstraintName: one_name}}},
        {column: {name: active, type: BOOLEAN, defaultValueBoolean: true}}, {column: {name: made, type: TIMESTAMP, defaultValueComputed: CURRENT_TIMESTAMP}},
        {column: {name: born, type: DATETIME}}, {column: {name: note, type: CLOB}}, {column: {name: amount, type: "VARCHAR(20)", defaultValue: "7"}}]}},
      {createTable: {tableName: visit, columns: [{column: {name: id, type: INT, constraints: {primaryKey: true}}}, {column: {name: person_id, type: BIGINT}}]}},
      {addForeignKeyConstraint: {baseTableName: visit, baseColumnNames: person_id, constraintName: whose, referencedTableName: person, referencedColumnNames: id, onDelete: CASCADE}},
      {createIndex: {tableName: person, indexName: by_born, columns: [{column: {name: born}}, {column: {name: active, descending: true}}]}}]}
  - changeSet: {id: 2, author: x, changes: [
      {insert: {tableName: person, columns: [{column: {name: name, value: "ann's"}}, {column: {name: born, valueDate: "2001-02-03T04:05:06"}}]}},
      {insert: {tableName: visit, columns: [{column: {name: id, valueNumeric: 1}}, {column: {name: person_id, valueNumeric: 1}}]}}], rollback: [{delete: {tableName: visit}}, {delete: {tableName: person}}]}
  - changeSet: {id: 3, author: x, preConditions: [{onFail: MARK_RAN}, {not: [{columnExists: {tableName: person, columnName: kind}}]}], changes: [
      {renameColumn: {tableName: person, oldColumnName: note, newColumnName: notes, columnDataType: CLOB}},
      {addColumn: {tableName: person, columns: [{column: {name: kind, type: "VARCHAR(5)", defaultValue: new, constraints: {nullable: false}}}]}},
      {addNotNullConstraint: {tableName: person, columnName: active, columnDataType: BOOLEAN, defaultNullValue: "0"}}]}
  - changeSet: {id: 4, author: x, changes: [{modifyDataType: {tableName: person, columnName: amount, newDataType: "DECIMAL(10,3)"}}], rollback: {modifyDataType: {tableName: person, columnName: amount, newDataType: "VARCHAR(20)"}}}
  """;

  static Connection db;
  // Liquibase talks on the usual one.
  static final java.io.PrintStream OUT = System.out;

  static void out(String name, Object value) {
    OUT.println(name + " " + value);
  }

  static void rows(String name, String sql) throws Exception {
    try (var made = db.createStatement(); var all = made.executeQuery(sql)) {
      while (all.next()) {
        var row = new ArrayList<String>();
        for (int i = 1; i <= all.getMetaData().getColumnCount(); i++) row.add(all.getString(i));
        out(name, row);
      }
    }
  }

  static void shape() throws Exception {
    rows(
      "  column",
      "SELECT table_name, column_name, data_type, is_nullable, REPLACE(LOWER(NULLIF(TRIM(BOTH '''' FROM column_default), 'NULL')), '()', ''), character_maximum_length, column_comment FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name NOT LIKE '%hist%' AND table_name NOT LIKE 'DATABASE%' ORDER BY table_name, ordinal_position"
    );
    rows(
      "  key",
      "SELECT table_name, index_name, column_name, non_unique FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name NOT LIKE 'DATABASE%' ORDER BY 1, 2, seq_in_index"
    );
  }

  public static void main(String[] args) throws Exception {
    System.setOut(new java.io.PrintStream(java.io.OutputStream.nullOutputStream()));
    java.util.logging.LogManager.getLogManager().reset();
    System.setProperty("liquibase.analytics.enabled", "false");
    var url = "jdbc:mysql://127.0.0.1:" + args[0] + "/" + args[3] + "?allowPublicKeyRetrieval=true";
    db = DriverManager.getConnection(url, args[1], args[2]);
    var place = Files.createTempDirectory("migrations");
    try {
      flyway(url, args, place);
      liquibase(place);
    } finally {
      try (var all = Files.list(place)) {
        for (var file : all.toList()) Files.delete(file);
      }
      Files.delete(place);
    }
  }

  static void flyway(String url, String[] args, Path place) throws Exception {
    for (var file : FLYWAY.entrySet()) Files.writeString(place.resolve(file.getKey()), file.getValue());
    var made = Flyway.configure()
      .dataSource(url, args[1], args[2])
      .locations("filesystem:" + place)
      .placeholders(Map.of("many", "3"))
      .cleanDisabled(false)
      .validateMigrationNaming(true);
    out("migrated", made.load().migrate().migrationsExecuted);
    out("again", made.load().migrate().migrationsExecuted);
    rows(
      "history",
      "SELECT version, description, type, checksum, success FROM flyway_schema_history ORDER BY installed_rank"
    );
    rows("a", "SELECT * FROM a");
    rows("c", "SELECT * FROM c");
    rows("seen", "SELECT * FROM seen ORDER BY v");
    shape();
    Files.writeString(place.resolve("R__view.sql"), "CREATE OR REPLACE VIEW seen AS SELECT v FROM a;");
    Files.writeString(
      place.resolve("V4__wrong.sql"),
      "INSERT INTO a (v) VALUES (5); INSERT INTO a (v) VALUES ('many');"
    );
    try {
      made.load().migrate();
    } catch (FlywayException error) {
      out("failed", error.getMessage().contains("Incorrect integer value"));
    }
    out("repaired", made.load().repair().migrationsRemoved.size());
    Files.writeString(place.resolve("V4__wrong.sql"), "INSERT INTO a (v) VALUES (6);");
    out("mended", made.load().migrate().migrationsExecuted);
    rows("a", "SELECT v, w FROM a");
    Files.writeString(place.resolve("V1__first.sql"), "SELECT 1;");
    out("valid", made.load().validateWithResult().validationSuccessful);
    made.load().clean();
    rows(
      "left",
      "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() UNION ALL SELECT routine_name FROM information_schema.routines WHERE routine_schema = DATABASE()"
    );
  }

  static void liquibase(Path place) throws Exception {
    Files.writeString(place.resolve("log.yaml"), LIQUIBASE);
    var database = DatabaseFactory.getInstance().findCorrectDatabaseImplementation(new JdbcConnection(db));
    var all = new Liquibase("log.yaml", new DirectoryResourceAccessor(place), database);
    all.update(2, new Contexts(), new LabelExpression());
    all.tag("two");
    all.update(new Contexts());
    db.setAutoCommit(true);
    rows("person", "SELECT id, name, active, born, notes, amount, kind FROM person");
    shape();
    rows("changes", "SELECT id, exectype, orderexecuted, md5sum, tag FROM DATABASECHANGELOG ORDER BY orderexecuted");
    out("unrun", all.listUnrunChangeSets(new Contexts(), new LabelExpression()).size());
    var shot = SnapshotGeneratorFactory.getInstance().createSnapshot(
      database.getDefaultSchema(),
      database,
      new SnapshotControl(database)
    );
    for (var kind : List.of(
      liquibase.structure.core.Table.class,
      liquibase.structure.core.Column.class,
      liquibase.structure.core.ForeignKey.class,
      liquibase.structure.core.Index.class,
      liquibase.structure.core.UniqueConstraint.class
    ))
      out("snapshot " + kind.getSimpleName(), shot.get(kind).stream().map(Object::toString).sorted().toList());
    out("differs", !all.diff(database, database, CompareControl.STANDARD).areEqual());
    all.rollback("two", new Contexts());
    db.setAutoCommit(true);
    shape();
    all.dropAll();
    db.setAutoCommit(true);
    rows("left", "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()");
  }
}
