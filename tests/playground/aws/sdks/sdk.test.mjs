// The Data API, Secrets Manager and IAM tokens from the AWS SDK for JavaScript v3. test_sdks.py provides the cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { DatabaseErrorException, RDSData } from "@aws-sdk/client-rds-data";
import { ResourceNotFoundException, SecretsManager } from "@aws-sdk/client-secrets-manager";
import { Signer } from "@aws-sdk/rds-signer";
import mysql from "mysql2/promise";

const region = "eu-west-1";
const credentials = { accessKeyId: "test", secretAccessKey: "test" };
const config = { region, credentials, endpoint: "http://127.0.0.1:4566" };
const data = new RDSData(config);
const target = { resourceArn: process.env.CLUSTER_ARN, secretArn: process.env.SECRET_ARN };
const run = (sql, options) => data.executeStatement({ ...target, database: "app", sql, ...options });

test("values keep their types, with numbered parameters as Kysely sends them", async () => {
  const values = [
    { longValue: -1 },
    { blobValue: new Uint8Array([0, 255]) },
    { isNull: true },
    { doubleValue: 2 },
    { stringValue: "é'" },
  ];
  const parameters = values.map((value, index) => ({ name: String(index), value }));
  const output = await run("SELECT :0 AS number, :1, :2, :3, :4", { parameters, includeResultMetadata: true });
  assert.deepEqual(output.records, [values]);
  assert.equal(output.columnMetadata[0].label, "number");
});

test("a batch is visible after the commit", async () => {
  await run("CREATE TABLE js_rows (id INT PRIMARY KEY)");
  const rows = async () => (await run("SELECT * FROM js_rows", { formatRecordsAs: "JSON" })).formattedRecords;
  const { transactionId } = await data.beginTransaction({ ...target, database: "app" });
  const parameterSets = [1, 2].map((longValue) => [{ name: "id", value: { longValue } }]);
  await data.batchExecuteStatement({
    ...target,
    transactionId,
    sql: "INSERT INTO js_rows VALUES (:id)",
    parameterSets,
  });
  assert.equal(await rows(), "[]");
  await data.commitTransaction({ ...target, transactionId });
  assert.equal(await rows(), '[{"id":1},{"id":2}]');
});

test("an SQL error is typed", () => assert.rejects(run("SELEKT"), DatabaseErrorException));

test("a secret is read", async () => {
  const secrets = new SecretsManager(config);
  const { SecretString } = await secrets.getSecretValue({ SecretId: target.secretArn });
  assert.equal(JSON.parse(SecretString).username, "boss");
  await assert.rejects(secrets.describeSecret({ SecretId: "none" }), ResourceNotFoundException);
});

async function logIn(keys) {
  const [host, port, user] = [process.env.DB_HOST, Number(process.env.DB_PORT), "app user"];
  const signer = new Signer({ hostname: host, port, username: user, region, credentials: { ...credentials, ...keys } });
  const password = await signer.getAuthToken();
  const ssl = { rejectUnauthorized: false };
  const connection = await mysql.createConnection({ host, port, user, password, ssl, enableCleartextPlugin: true });
  const [[row]] = await connection.query("SELECT CURRENT_USER() AS name");
  await connection.end();
  return row.name;
}

test("a token is a password", async () => {
  assert.equal(await logIn({}), "app user@%");
  assert.equal(await logIn({ sessionToken: "a/b+c=" }), "app user@%");
  await assert.rejects(logIn({ secretAccessKey: "wrong" }), { errno: 1045 });
});
