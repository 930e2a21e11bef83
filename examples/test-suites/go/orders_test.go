// Run in this directory: borealis-node playground run --init ../schema.sql -- go test -count=1 ./...
package orders

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/go-sql-driver/mysql"
)

// Each package's tests run in their own process, so each package gets its own database.
var database = fmt.Sprintf("test_%d", os.Getpid())

func connect(t *testing.T, name string) *sql.DB {
	config := mysql.NewConfig()
	config.Net, config.Addr = "tcp", net.JoinHostPort(os.Getenv("MYSQL_HOST"), os.Getenv("MYSQL_TCP_PORT"))
	config.User, config.Passwd, config.DBName = os.Getenv("MYSQL_USER"), os.Getenv("MYSQL_PWD"), name
	db, err := sql.Open("mysql", config.FormatDSN())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func execute(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.Exec(statement); err != nil {
		t.Fatal(err)
	}
}

// A rule never matches the connection that created it, so faults need their own pool.
func setUp(t *testing.T) (db, admin *sql.DB) {
	admin = connect(t, "")
	execute(t, admin, "CREATE DATABASE IF NOT EXISTS "+database+" FROM TEMPLATE app")
	execute(t, admin, "ALTER SYSTEM END SIMULATION IN DATABASE "+database)
	execute(t, admin, "RESET DATABASE "+database)
	return connect(t, database), admin
}

func expectOrders(t *testing.T, db *sql.DB, want int) {
	t.Helper()
	var got int
	if err := db.QueryRow("SELECT COUNT(*) FROM orders").Scan(&got); err != nil || got != want {
		t.Fatalf("got %d orders and error %v, want %d orders", got, err, want)
	}
}

func TestOrderIsStored(t *testing.T) {
	db, _ := setUp(t)
	execute(t, db, "INSERT INTO orders (request_id) VALUES ('a')")
	expectOrders(t, db, 1)
}

func TestConflictStoresNothing(t *testing.T) {
	db, admin := setUp(t)
	execute(t, admin, "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE COMMIT IN DATABASE "+database)
	_, err := db.Exec("INSERT INTO orders (request_id) VALUES ('a')")
	if !errors.Is(err, &mysql.MySQLError{Number: 1213}) {
		t.Fatalf("got %v, want error 1213", err)
	}
	expectOrders(t, db, 0)
}
