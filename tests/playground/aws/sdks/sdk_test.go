// The Data API, Secrets Manager and IAM tokens from the AWS SDK for Go v2. test_sdks.py provides the cluster.
package sdks

import (
	"database/sql"
	"errors"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/rds/auth"
	"github.com/aws/aws-sdk-go-v2/service/rdsdata"
	"github.com/aws/aws-sdk-go-v2/service/rdsdata/types"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	secrettypes "github.com/aws/aws-sdk-go-v2/service/secretsmanager/types"
	"github.com/go-sql-driver/mysql"
)

var (
	config = aws.Config{
		Region:       "eu-west-1",
		Credentials:  credentials.NewStaticCredentialsProvider("test", "test", ""),
		BaseEndpoint: aws.String("http://127.0.0.1:4566"),
	}
	data     = rdsdata.NewFromConfig(config)
	cluster  = aws.String(os.Getenv("CLUSTER_ARN"))
	secret   = aws.String(os.Getenv("SECRET_ARN"))
	database = aws.String("app")
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal(t *testing.T, actual, expected any) {
	t.Helper()
	if !reflect.DeepEqual(actual, expected) {
		t.Fatalf("got %#v, expected %#v", actual, expected)
	}
}

func statement(text string, transaction *string, values ...types.Field) *rdsdata.ExecuteStatementInput {
	input := &rdsdata.ExecuteStatementInput{
		ResourceArn: cluster, SecretArn: secret, Database: database, Sql: &text, TransactionId: transaction,
		IncludeResultMetadata: true,
	}
	for index, value := range values {
		name := string(rune('a' + index))
		input.Parameters = append(input.Parameters, types.SqlParameter{Name: &name, Value: value})
	}
	return input
}

func run(t *testing.T, text string, transaction *string, values ...types.Field) *rdsdata.ExecuteStatementOutput {
	t.Helper()
	output, err := data.ExecuteStatement(t.Context(), statement(text, transaction, values...))
	check(t, err)
	return output
}

func TestValuesKeepTheirTypes(t *testing.T) {
	values := []types.Field{
		&types.FieldMemberLongValue{Value: -1},
		&types.FieldMemberBlobValue{Value: []byte{0, 255}},
		&types.FieldMemberIsNull{Value: true},
		&types.FieldMemberDoubleValue{Value: 2},
		&types.FieldMemberStringValue{Value: "é'"},
	}
	output := run(t, "SELECT :a AS number, :b, :c, :d, :e", nil, values...)
	equal(t, output.Records, [][]types.Field{values})
	equal(t, *output.ColumnMetadata[0].Label, "number")
}

func TestGeneratedKeyBeyondInt64IsDecoded(t *testing.T) {
	run(t, "CREATE TABLE go_keys (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 9223372036854775809", nil)
	output := run(t, "INSERT INTO go_keys VALUES (NULL)", nil)
	equal(t, output.GeneratedFields, []types.Field{&types.FieldMemberStringValue{Value: "9223372036854775809"}})
}

func TestBatchIsVisibleAfterCommit(t *testing.T) {
	run(t, "CREATE TABLE go_rows (id INT PRIMARY KEY)", nil)
	begun, err := data.BeginTransaction(t.Context(), &rdsdata.BeginTransactionInput{
		ResourceArn: cluster, SecretArn: secret, Database: database,
	})
	check(t, err)
	set := func(id int64) []types.SqlParameter {
		return []types.SqlParameter{{Name: aws.String("id"), Value: &types.FieldMemberLongValue{Value: id}}}
	}
	_, err = data.BatchExecuteStatement(t.Context(), &rdsdata.BatchExecuteStatementInput{
		ResourceArn: cluster, SecretArn: secret, TransactionId: begun.TransactionId,
		Sql: aws.String("INSERT INTO go_rows VALUES (:id)"), ParameterSets: [][]types.SqlParameter{set(1), set(2)},
	})
	check(t, err)
	equal(t, len(run(t, "SELECT * FROM go_rows", nil).Records), 0)
	_, err = data.CommitTransaction(t.Context(), &rdsdata.CommitTransactionInput{
		ResourceArn: cluster, SecretArn: secret, TransactionId: begun.TransactionId,
	})
	check(t, err)
	equal(t, len(run(t, "SELECT * FROM go_rows", nil).Records), 2)
}

func TestSQLErrorIsTyped(t *testing.T) {
	_, err := data.ExecuteStatement(t.Context(), statement("SELEKT", nil))
	equal(t, errors.As(err, new(*types.DatabaseErrorException)), true)
}

func TestSecretIsRead(t *testing.T) {
	secrets := secretsmanager.NewFromConfig(config)
	output, err := secrets.GetSecretValue(t.Context(), &secretsmanager.GetSecretValueInput{SecretId: secret})
	check(t, err)
	equal(t, strings.Contains(*output.SecretString, `"username":"boss"`), true)
	_, err = secrets.DescribeSecret(t.Context(), &secretsmanager.DescribeSecretInput{SecretId: aws.String("none")})
	equal(t, errors.As(err, new(*secrettypes.ResourceNotFoundException)), true)
}

func logIn(t *testing.T, secretKey, sessionToken string) (user string, err error) {
	address := net.JoinHostPort(os.Getenv("DB_HOST"), os.Getenv("DB_PORT"))
	keys := credentials.NewStaticCredentialsProvider("test", secretKey, sessionToken)
	login := mysql.NewConfig()
	login.User, login.Net, login.Addr = "app user", "tcp", address
	login.TLSConfig, login.AllowCleartextPasswords = "skip-verify", true
	login.Passwd, err = auth.BuildAuthToken(t.Context(), address, config.Region, login.User, keys)
	check(t, err)
	connector, err := mysql.NewConnector(login)
	check(t, err)
	pool := sql.OpenDB(connector)
	defer pool.Close()
	err = pool.QueryRow("SELECT CURRENT_USER()").Scan(&user)
	return user, err
}

func TestTokenIsAPassword(t *testing.T) {
	for _, sessionToken := range []string{"", "a/b+c="} {
		user, err := logIn(t, "test", sessionToken)
		check(t, err)
		equal(t, user, "app user@%")
	}
	_, err := logIn(t, "wrong", "")
	equal(t, errors.Is(err, &mysql.MySQLError{Number: 1045}), true)
}
