import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.AwsCredentials;
import software.amazon.awssdk.auth.credentials.AwsSessionCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.awscore.client.builder.AwsClientBuilder;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.rds.RdsUtilities;
import software.amazon.awssdk.services.rdsdata.RdsDataClient;
import software.amazon.awssdk.services.rdsdata.model.DatabaseErrorException;
import software.amazon.awssdk.services.rdsdata.model.ExecuteStatementResponse;
import software.amazon.awssdk.services.rdsdata.model.Field;
import software.amazon.awssdk.services.rdsdata.model.SqlParameter;
import software.amazon.awssdk.services.secretsmanager.SecretsManagerClient;
import software.amazon.awssdk.services.secretsmanager.model.ResourceNotFoundException;

/** The Data API, Secrets Manager and IAM tokens from the AWS SDK for Java v2. test_sdks.py provides the cluster. */
class SdkTest {

  private static final String CLUSTER = System.getenv("CLUSTER_ARN");
  private static final String SECRET = System.getenv("SECRET_ARN");
  private static final AwsCredentials KEYS = AwsBasicCredentials.create("test", "test");
  private static final RdsDataClient DATA = client(RdsDataClient.builder());

  @Test
  void valuesKeepTheirTypes() {
    var values = List.of(
      Field.fromLongValue(-1L),
      Field.fromBlobValue(SdkBytes.fromByteArray(new byte[] { 0, -1 })),
      Field.fromIsNull(true),
      Field.fromDoubleValue(2.0),
      Field.fromStringValue("\u00e9'")
    );
    var output = run("SELECT :v0 AS number, :v1, :v2, :v3, :v4", values);
    assertEquals(List.of(values), output.records());
    assertEquals("number", output.columnMetadata().get(0).label());
  }

  @Test
  void batchIsVisibleAfterCommit() {
    run("CREATE TABLE java_rows (id INT PRIMARY KEY)", List.of());
    var id = DATA.beginTransaction(r -> r.resourceArn(CLUSTER).secretArn(SECRET).database("app")).transactionId();
    var sets = List.of(parameters(List.of(Field.fromLongValue(1L))), parameters(List.of(Field.fromLongValue(2L))));
    var sql = "INSERT INTO java_rows VALUES (:v0)";
    DATA.batchExecuteStatement(r ->
      r.resourceArn(CLUSTER).secretArn(SECRET).transactionId(id).sql(sql).parameterSets(sets)
    );
    assertEquals(0, run("SELECT * FROM java_rows", List.of()).records().size());
    DATA.commitTransaction(r -> r.resourceArn(CLUSTER).secretArn(SECRET).transactionId(id));
    assertEquals(2, run("SELECT * FROM java_rows", List.of()).records().size());
  }

  @Test
  void sqlErrorIsTyped() {
    assertThrows(DatabaseErrorException.class, () -> run("SELEKT", List.of()));
  }

  @Test
  void secretIsRead() {
    try (var secrets = client(SecretsManagerClient.builder())) {
      assertTrue(
        secrets
          .getSecretValue(r -> r.secretId(SECRET))
          .secretString()
          .contains("\"username\":\"boss\"")
      );
      assertThrows(ResourceNotFoundException.class, () -> secrets.describeSecret(r -> r.secretId("none")));
    }
  }

  @Test
  void tokenIsAPassword() throws SQLException {
    assertEquals("app user@%", logIn(KEYS));
    assertEquals("app user@%", logIn(AwsSessionCredentials.create("test", "test", "a/b+c=")));
    var refusal = assertThrows(SQLException.class, () -> logIn(AwsBasicCredentials.create("test", "wrong")));
    assertEquals(1045, refusal.getErrorCode());
  }

  private static <B extends AwsClientBuilder<B, C>, C> C client(B builder) {
    return builder
      .region(Region.EU_WEST_1)
      .credentialsProvider(StaticCredentialsProvider.create(KEYS))
      .endpointOverride(URI.create("http://127.0.0.1:4566"))
      .build();
  }

  private static List<SqlParameter> parameters(List<Field> values) {
    return IntStream.range(0, values.size())
      .mapToObj(index ->
        SqlParameter.builder()
          .name("v" + index)
          .value(values.get(index))
          .build()
      )
      .toList();
  }

  private static ExecuteStatementResponse run(String sql, List<Field> values) {
    return DATA.executeStatement(r ->
      r
        .resourceArn(CLUSTER)
        .secretArn(SECRET)
        .database("app")
        .sql(sql)
        .parameters(parameters(values))
        .includeResultMetadata(true)
    );
  }

  private static String logIn(AwsCredentials keys) throws SQLException {
    var host = System.getenv("DB_HOST");
    var port = Integer.parseInt(System.getenv("DB_PORT"));
    var token = RdsUtilities.builder()
      .region(Region.EU_WEST_1)
      .credentialsProvider(StaticCredentialsProvider.create(keys))
      .build()
      .generateAuthenticationToken(r -> r.hostname(host).port(port).username("app user"));
    var url = "jdbc:mysql://" + host + ":" + port + "/?sslMode=REQUIRED";
    try (
      var connection = DriverManager.getConnection(url, "app user", token);
      var statement = connection.createStatement();
      var rows = statement.executeQuery("SELECT CURRENT_USER()")
    ) {
      rows.next();
      return rows.getString(1);
    }
  }
}
