// Run in this directory: borealis-node playground run --init ../schema.sql -- go test -count=1 -p 1 ./...
package orders

import (
	"database/sql"
	"errors"
	"os"
	"testing"

	"github.com/go-sql-driver/mysql"
)

// The column request_id is unique, so a test would fail on another test's order.
const insertOrder = "INSERT INTO orders (request_id) VALUES ('a')"

func connect(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", os.Getenv("DATABASE_DSN"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func expectOrders(t *testing.T, db *sql.DB, want int) {
	t.Helper()
	var got int
	if err := db.QueryRow("SELECT COUNT(*) FROM orders").Scan(&got); err != nil || got != want {
		t.Fatalf("got %d orders and error %v, want %d orders", got, err, want)
	}
}

func TestOrderIsStored(t *testing.T) {
	isolate(t)
	db := connect(t)
	if _, err := db.Exec(insertOrder); err != nil {
		t.Fatal(err)
	}
	expectOrders(t, db, 1)
}

func TestConflictStoresNothing(t *testing.T) {
	isolate(t)
	db := connect(t)
	alterSystem(t, "SIMULATE ERROR 1213 BEFORE COMMIT ON orders")
	if _, err := db.Exec(insertOrder); !errors.Is(err, &mysql.MySQLError{Number: 1213}) {
		t.Fatalf("got %v, want error 1213", err)
	}
	expectOrders(t, db, 0)
}
