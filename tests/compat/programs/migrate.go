// Applies a directory of migrations with golang-migrate. Arguments: port, user, database, directory.
// The program prints "ready" and waits for a line of input, so that several processes can begin together.
package main

import (
	"errors"
	"fmt"
	"log"
	"net/url"
	"os"

	"github.com/golang-migrate/migrate/v4"
	_ "github.com/golang-migrate/migrate/v4/database/mysql"
	_ "github.com/golang-migrate/migrate/v4/source/file"
)

func main() {
	port, user, database, directory := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	account := url.UserPassword(user, os.Getenv("MYSQL_PWD"))
	fmt.Println("ready")
	fmt.Scanln()
	migrator, err := migrate.New("file://"+directory, fmt.Sprintf("mysql://%s@tcp(127.0.0.1:%s)/%s", account, port, database))
	if err == nil {
		err = migrator.Up()
	}
	switch {
	case err == nil:
		fmt.Println("succeeded, applied migrations")
	case errors.Is(err, migrate.ErrNoChange):
		fmt.Println("succeeded, found nothing to apply")
	default:
		log.Fatal(err)
	}
}
