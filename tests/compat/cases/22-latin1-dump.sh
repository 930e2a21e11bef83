#!/usr/bin/env bash
# A dump of a shop from the days of latin1: the file's bytes are latin1, and says so with SET NAMES latin1
# source:   the form in which mysqldump 5.0 wrote; friendica/friendica#9020 (a dump's encoding on the way to MySQL 8)
# happened: the usual damage is letters that come out as question marks or as two.
# MySQL:    each letter is one character, whatever a later client speaks; 0x80 is the euro sign.
HOST=${HOST:-127.0.0.1} PORT=${PORT:-23306} DBUSER=${DBUSER:-admin}
export MYSQL_PWD=${MYSQL_PWD-}
at=(-h "$HOST" -P "$PORT" -u "$DBUSER" -t)
iconv -f utf8 -t cp1252 <<'S' | mysql "${at[@]}" --force
DROP DATABASE IF EXISTS t22;
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `t22` /*!40100 DEFAULT CHARACTER SET latin1 */;
USE `t22`;
/*!40101 SET NAMES latin1 */;
CREATE TABLE `artikel` (
  `nr` int(10) unsigned NOT NULL auto_increment,
  `name` varchar(20) collate latin1_german1_ci NOT NULL default '',
  `preis` varchar(8) default NULL,
  `größe` enum('klein','groß') NOT NULL default 'groß',
  `ts` timestamp NOT NULL default CURRENT_TIMESTAMP on update CURRENT_TIMESTAMP,
  PRIMARY KEY  (`nr`),
  UNIQUE KEY `name` (`name`)
) ENGINE=MyISAM AUTO_INCREMENT=4 DEFAULT CHARSET=latin1 COLLATE=latin1_german1_ci COMMENT='Möbel';
INSERT INTO `artikel` (`nr`,`name`,`preis`) VALUES (1,'Bücher','5 €'),(2,'Tür','–'),(3,'Çelik','½');
SELECT nr, HEX(name), HEX(preis) FROM artikel;
S
mysql "${at[@]}" --force --default-character-set=utf8mb4 t22 <<'S'
SELECT nr, name, CHAR_LENGTH(name) AS n, preis, `größe` FROM artikel ORDER BY name;
SELECT name FROM artikel WHERE name = 'BUCHER' OR name LIKE 'tür%';
SELECT name FROM artikel WHERE name = 'Bücher 🚀';
SELECT name FROM artikel WHERE name = CONVERT('Ţür' USING utf8mb4);
INSERT INTO artikel (name) VALUES ('Łódź');
INSERT INTO artikel (name) VALUES ('TÜR');
SELECT column_name, column_type FROM information_schema.columns WHERE table_schema = 't22' AND ordinal_position = 4;
SELECT table_comment FROM information_schema.tables WHERE table_schema = 't22';
S
