// A bank on GORM, with four goroutines and random amounts. The argument selects a bug.
package main

import (
	tokens "crypto/rand"
	"errors"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

var bug = os.Args[1]

type Transfer struct {
	ID        int64
	Token     string
	Amount    int
	CreatedAt int64
}

func open(address string) *gorm.DB {
	parsed, err := url.Parse(address)
	if err != nil {
		log.Fatal(err)
	}
	source := parsed.User.String() + "@tcp(" + parsed.Host + ")" + parsed.Path + "?readTimeout=3s"
	if bug != "keeps-read-only" {
		source += "&rejectReadOnly=true"
	}
	db, err := gorm.Open(mysql.Open(source))
	if err != nil {
		log.Fatal(err)
	}
	return db
}

func errorCode(err error) uint16 {
	if server, ok := errors.AsType[*driver.MySQLError](err); ok {
		return server.Number
	}
	return 0
}

func transfer(tx *gorm.DB, token string, amount int) error {
	if bug != "no-idempotency-key" {
		if err := tx.Create(&Transfer{Token: token, Amount: amount}).Error; err != nil {
			return err
		}
	}
	if err := tx.Exec("UPDATE accounts SET balance = balance - ? WHERE id = 1", amount).Error; err != nil {
		return err
	}
	credit := func() error { return tx.Exec("UPDATE accounts SET balance = balance + ? WHERE id = 2", amount).Error }
	err := credit()
	if errorCode(err) == 1213 && bug == "retries-statement" {
		return credit()
	}
	return err
}

func transferWithRetry(writers []*gorm.DB) {
	token, amount := tokens.Text(), 1+rand.IntN(1000)
	for attempt := range 150 {
		reachedCommit := false
		err := writers[attempt%len(writers)].Transaction(func(tx *gorm.DB) error {
			err := transfer(tx, token, amount)
			reachedCommit = err == nil
			return err
		})
		if err == nil || errorCode(err) == 1062 || reachedCommit && bug == "ignores-commit-error" {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	log.Fatal("gave up")
}

func main() {
	var writers []*gorm.DB
	for address := range strings.SplitSeq(os.Getenv("DATABASE_WRITER_URLS"), ",") {
		writers = append(writers, open(address))
	}
	if bug == "one-writer" {
		writers = writers[:1]
	}
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for range 3 {
				transferWithRetry(writers)
			}
		})
	}
	clients.Wait()
}
