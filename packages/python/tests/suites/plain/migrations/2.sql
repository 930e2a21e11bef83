-- Values and objects that a careless dump would change.
SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,PIPES_AS_CONCAT', time_zone = '+02:00';
CREATE TABLE `odd ``values` (
  id INT AUTO_INCREMENT PRIMARY KEY, single FLOAT, exact DECIMAL(30, 10), bits BIT(9), bytes BLOB, words TEXT,
  latin VARCHAR(9) CHARACTER SET latin1, document JSON, point POINT, day DATE,
  changed TIMESTAMP(6) NULL DEFAULT CURRENT_TIMESTAMP(6), choice ENUM('2', '1'), hidden INT INVISIBLE,
  computed INT AS (hidden - 6) STORED
);
INSERT INTO `odd ``values` (id, single, exact, bits, bytes, words, latin, document, point, day, changed, choice, hidden)
VALUES (0, 1.2345678, 12345678901234567890.0123456789, b'100000001', X'00FF275C', '100% ''🙂''\\\0\n', 'é',
  '{"a": [1, 2.5, "\\""]}', POINT(1, 2), '0000-00-00', '2024-01-01 02:00:00.5', '1', 7);
INSERT INTO `odd ``values` (id, changed) VALUES (1, NULL);
CREATE FUNCTION label(id INT) RETURNS TEXT DETERMINISTIC RETURN 'product ' || id;
CREATE VIEW stock AS SELECT label(id) AS label, stock FROM products;
CREATE VIEW available AS SELECT label FROM stock WHERE stock > 0;
