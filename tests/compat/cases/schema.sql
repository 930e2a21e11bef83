-- What every file of questions finds in its database.
CREATE TABLE author (
  id int unsigned NOT NULL AUTO_INCREMENT, name varchar(60) NOT NULL COMMENT 'as on the cover', born date DEFAULT NULL,
  mail varchar(120) CHARACTER SET latin1 DEFAULT NULL, vat decimal(10,3) DEFAULT '0.500', state enum('new','old') NOT NULL DEFAULT 'new',
  tags set('a','b','c') DEFAULT NULL, changed timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
  PRIMARY KEY (id), UNIQUE KEY by_mail (mail), KEY by_name (name(10), born DESC)
) ENGINE=InnoDB COMMENT='who writes';
CREATE TABLE book (
  id bigint NOT NULL AUTO_INCREMENT PRIMARY KEY, author int unsigned NOT NULL, title varchar(200) NOT NULL, price decimal(8,2) NOT NULL DEFAULT 9.99,
  about text, cover mediumblob, facts json, sold datetime(3) DEFAULT NULL, flag bit(3) DEFAULT b'101', open tinyint(1) NOT NULL DEFAULT 1,
  rate double DEFAULT NULL, year_ year DEFAULT NULL, at_ time(2) DEFAULT NULL, short_ varchar(20) GENERATED ALWAYS AS (left(title, 20)) VIRTUAL, cents int GENERATED ALWAYS AS (price * 100) STORED,
  code char(36) NOT NULL DEFAULT (upper('x')), hidden int DEFAULT 3 INVISIBLE,
  CONSTRAINT of_author FOREIGN KEY (author) REFERENCES author (id) ON DELETE CASCADE ON UPDATE RESTRICT,
  CONSTRAINT sane CHECK (price >= 0 AND title <> 'x'), KEY by_title (title), KEY lower_title ((lower(title))), KEY unseen (sold) INVISIBLE, FULLTEXT KEY words (about)
) ENGINE=InnoDB AUTO_INCREMENT=100 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
CREATE TABLE sale (day date NOT NULL, shop int NOT NULL, total decimal(12,2), PRIMARY KEY (day, shop)) PARTITION BY RANGE (year(day)) (PARTITION old VALUES LESS THAN (2020), PARTITION rest VALUES LESS THAN MAXVALUE);
CREATE VIEW bestseller AS SELECT b.id, b.title, a.name FROM book b JOIN author a ON a.id = b.author WHERE b.price > 5;
CREATE VIEW plain AS SELECT id, name FROM author WHERE state = 'new' WITH CHECK OPTION;
CREATE TRIGGER trim_title BEFORE INSERT ON book FOR EACH ROW SET NEW.title = TRIM(NEW.title);
CREATE PROCEDURE raise_prices(IN percent_ decimal(5,2), INOUT changed int, OUT highest decimal(8,2)) COMMENT 'for all' BEGIN UPDATE book SET price = price * (1 + percent_ / 100); SET changed = ROW_COUNT(); SELECT MAX(price) INTO highest FROM book; END;
CREATE FUNCTION initials(full_name varchar(60)) RETURNS varchar(3) CHARSET utf8mb4 DETERMINISTIC RETURN UPPER(LEFT(full_name, 1));
CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2035-01-01 00:00:00' DISABLE COMMENT 'at night' DO DELETE FROM sale WHERE day < '2000-01-01';
INSERT INTO author (id, name, born, mail, tags) VALUES (1, 'Ann Archer', '1970-01-02', 'ann@example.com', 'a,c'), (2, 'Bob Baker', NULL, NULL, NULL), (3, 'Çelik', '1999-12-31', 'c@example.com', '');
INSERT INTO book (author, title, price, about, cover, facts, sold, rate, year_, at_) VALUES (1, ' First ', 10, 'a garden of words', x'00ff', '{"pages": 10, "in": ["en", "de"]}', '2024-02-29 12:00:00.123', 1.5, 2024, '01:02:03.45'), (2, 'Second', 4.5, NULL, NULL, '[]', NULL, NULL, NULL, NULL);
INSERT INTO sale VALUES ('2019-05-05', 1, 10), ('2024-05-05', 1, 20), ('2024-05-06', 2, NULL);
ANALYZE TABLE author, book, sale;
