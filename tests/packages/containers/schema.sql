CREATE TABLE stuff (name VARCHAR(9)); INSERT INTO stuff VALUES ('first');
