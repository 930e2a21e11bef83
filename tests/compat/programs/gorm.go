// Models, associations, migrations that change types, locks and errors through GORM; one line for each thing done.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Company struct {
	ID   uint   `gorm:"primaryKey"`
	Name string `gorm:"size:40;uniqueIndex"`
}

type Person struct {
	gorm.Model
	Name      string  `gorm:"size:60;not null;index:name_age,priority:1"`
	Age       uint8   `gorm:"index:name_age,priority:2,sort:desc"`
	Money     float64 `gorm:"type:decimal(12,2);default:1.50;check:enough,money >= 0"`
	Born      *time.Time
	CompanyID *uint
	Company   *Company       `gorm:"constraint:OnUpdate:CASCADE,OnDelete:SET NULL"`
	Pets      []Pet          `gorm:"constraint:OnDelete:CASCADE"`
	Languages []Language     `gorm:"many2many:person_languages"`
	Notes     map[string]any `gorm:"serializer:json;type:json"`
}

type Pet struct {
	ID       uint
	PersonID uint
	Name     string `gorm:"size:30"`
}

type Language struct {
	Code string `gorm:"primaryKey;size:5"`
}

func out(name string, value any) {
	text, _ := json.Marshal(value)
	fmt.Println(name, string(text))
}

func must(err error) {
	if err != nil {
		fmt.Println("FAILED", err)
		os.Exit(1)
	}
}

func main() {
	address := fmt.Sprintf("%s:%s@tcp(127.0.0.1:%s)/%s?charset=utf8mb4&parseTime=True", os.Args[2], os.Args[3], os.Args[1], os.Args[4])
	db, err := gorm.Open(mysql.Open(address), &gorm.Config{Logger: logger.Default.LogMode(logger.Silent), TranslateError: true})
	must(err)
	must(db.Migrator().DropTable("person_languages", &Pet{}, &Person{}, &Company{}, &Language{}))
	must(db.AutoMigrate(&Company{}, &Person{}, &Pet{}, &Language{}))
	must(db.AutoMigrate(&Company{}, &Person{}, &Pet{}, &Language{}))
	born := time.Date(1990, 2, 3, 4, 5, 6, 789000000, time.UTC)
	ann := Person{Name: "ann", Age: 30, Born: &born, Company: &Company{Name: "c"}, Pets: []Pet{{Name: "x"}, {Name: "y"}},
		Languages: []Language{{Code: "en"}, {Code: "de"}}, Notes: map[string]any{"a": []int{1, 2}}}
	must(db.Create(&ann).Error)
	must(db.CreateInBatches([]Person{{Name: "bob", Age: 20}, {Name: "cat", Age: 40, Money: 7}, {Name: "dan"}}, 2).Error)
	var found Person
	must(db.Preload(clause.Associations).Joins("Company").First(&found, "people.name = ?", "ann").Error)
	out("found", []any{found.Name, found.Money, found.Born.UTC(), found.Company.Name, len(found.Pets), len(found.Languages), found.Notes})
	out("duplicate", errors.Is(db.Create(&Company{Name: "c"}).Error, gorm.ErrDuplicatedKey))
	out("parent", errors.Is(db.Create(&Pet{PersonID: 999}).Error, gorm.ErrForeignKeyViolated))
	must(db.Clauses(clause.OnConflict{DoUpdates: clause.Assignments(map[string]any{"name": "d"})}).Create(&Company{ID: *ann.CompanyID, Name: "c"}).Error)
	must(db.Clauses(clause.OnConflict{DoNothing: true}).Create(&Company{Name: "d"}).Error)
	type row struct {
		Old   bool
		Count int
		Sum   float64
	}
	var rows []row
	must(db.Model(&Person{}).Select("age >= 30 AS old, COUNT(*) AS count, SUM(money) AS sum").Group("old").Having("count > ?", 0).Order("old").Scan(&rows).Error)
	out("grouped", rows)
	must(db.Transaction(func(tx *gorm.DB) error {
		var locked Person
		if err := tx.Clauses(clause.Locking{Strength: "UPDATE", Options: "SKIP LOCKED"}).First(&locked, ann.ID).Error; err != nil {
			return err
		}
		// A savepoint, which is rolled back.
		undone := tx.Transaction(func(inner *gorm.DB) error {
			must(inner.Model(&locked).Update("age", 99).Error)
			return errors.New("undone")
		})
		out("savepoint", undone.Error())
		return tx.Model(&locked).UpdateColumn("money", gorm.Expr("money + ?", 1)).Error
	}))
	var ages []int
	must(db.Model(&Person{}).Order("id").Pluck("age", &ages).Error)
	out("ages", ages)
	migrator := db.Migrator()
	must(migrator.DropIndex(&Person{}, "name_age"))
	must(migrator.AlterColumn(&Wider{}, "Name"))
	must(migrator.AddColumn(&Wider{}, "Extra"))
	must(migrator.RenameColumn(&Wider{}, "extra", "more"))
	must(migrator.CreateIndex(&Wider{}, "Name"))
	types, err := migrator.ColumnTypes(&Wider{})
	must(err)
	for _, column := range types {
		nullable, _ := column.Nullable()
		if column.Name() != "notes" { // MariaDB has no type for documents
			out("column", []any{column.Name(), column.DatabaseTypeName(), nullable})
		}
	}
	out("indexes", []bool{migrator.HasIndex(&Wider{}, "idx_people_name"), migrator.HasConstraint(&Person{}, "enough"), migrator.HasTable("people")})
	must(db.Delete(&ann).Error)
	var left, all, pets int64
	db.Model(&Person{}).Count(&left)
	db.Unscoped().Model(&Person{}).Count(&all)
	must(db.Select("Languages").Unscoped().Delete(&ann).Error)
	db.Model(&Pet{}).Count(&pets)
	out("left", []int64{left, all, pets})
}

// The same table after a migration.
type Wider struct {
	ID    uint
	Name  string `gorm:"type:text;index:idx_people_name,length:10"`
	Extra int    `gorm:"default:5"`
}

func (Wider) TableName() string { return "people" }
