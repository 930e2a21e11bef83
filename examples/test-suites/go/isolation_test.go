package orders

import (
	"database/sql"
	"os"
	"testing"

	_ "github.com/go-sql-driver/mysql"
)

func isolate(t *testing.T) {
	alterSystem(t, "BEGIN TEST")
	t.Cleanup(func() { alterSystem(t, "END TEST") })
}

// alterSystem uses its own connection, because a fault rule never matches the connection that added it.
func alterSystem(t *testing.T, statement string) {
	t.Helper()
	db, err := sql.Open("mysql", os.Getenv("DATABASE_DSN"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("ALTER SYSTEM " + statement); err != nil {
		t.Fatal(err)
	}
}
