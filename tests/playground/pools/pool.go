// The pool of database/sql writes row after row.
package main

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/go-sql-driver/mysql"
)

func main() {
	user, password, database, manner := os.Args[3], os.Args[4], os.Args[5], os.Args[6]
	config := mysql.NewConfig()
	config.User, config.Passwd, config.DBName = user, password, database
	config.Net, config.Addr = "tcp", net.JoinHostPort(os.Args[1], os.Args[2])
	config.RejectReadOnly = manner == "taught"
	if err := mysql.SetLogger(&mysql.NopLogger{}); err != nil {
		panic(err)
	}
	pool, err := sql.Open("mysql", config.FormatDSN())
	if err != nil {
		panic(err)
	}
	for {
		_, err := pool.Exec("INSERT INTO orders (pool) VALUES ('go')")
		var refused *mysql.MySQLError
		switch {
		case err == nil:
			fmt.Println("ok")
		case errors.As(err, &refused):
			fmt.Println(refused.Number)
		default:
			fmt.Println(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
