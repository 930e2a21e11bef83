// Package containers has tests as people write them for mysql:8.0 with Testcontainers; only the image's name is another one.
package containers

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/mysql"
)

func start(t *testing.T, options ...testcontainers.ContainerCustomizer) (*mysql.MySQLContainer, *sql.DB) {
	t.Helper()
	container, err := mysql.Run(t.Context(), os.Getenv("IMAGE"), options...)
	testcontainers.CleanupContainer(t, container)
	if err != nil {
		t.Fatal(err)
	}
	pool, err := sql.Open("mysql", container.MustConnectionString(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pool.Close() })
	return container, pool
}

func TestConfigurationAndScripts(t *testing.T) {
	configuration, script := filepath.Join(t.TempDir(), "my.cnf"), filepath.Join(t.TempDir(), "schema.sql")
	write(t, configuration, "[mysqld]\nmax_connections=321\n")
	write(t, script, "CREATE TABLE profile (name VARCHAR(20)); INSERT INTO profile VALUES ('profile 1');")
	_, pool := start(t, mysql.WithConfigFile(configuration), mysql.WithDatabase("foo"), mysql.WithUsername("root"),
		mysql.WithPassword("password"), mysql.WithScripts(script))

	var name string
	var connections int
	if err := pool.QueryRow("SELECT name, @@max_connections FROM foo.profile").Scan(&name, &connections); err != nil {
		t.Fatal(err)
	}
	if name != "profile 1" || connections != 321 {
		t.Fatal(name, connections)
	}
}

// What mysql:8.0 has not: the writer dies, and the pool's next write finds another one behind the same port.
func TestFailover(t *testing.T) {
	container, pool := start(t)
	writer := func() (name string) {
		if err := pool.QueryRow("SELECT @@aurora_server_id").Scan(&name); err != nil {
			t.Fatal(err)
		}
		return name
	}
	if _, err := pool.Exec("CREATE TABLE orders (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	old := writer()
	if code, _, err := container.Exec(t.Context(), []string{"borealis-node", "playground", "kill", old}); code != 0 || err != nil {
		t.Fatal(code, err)
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		_, err := pool.Exec("INSERT IGNORE INTO orders VALUES (1)")
		if err == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	if now := writer(); now == old {
		t.Fatal(now, "still writes")
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
