-- How 352d208-mixed.snapshot.xz was made. 352d208 opened the volume of b1a5f53, and the first statement ran before the
-- automatic rebuild had reached the table. The two strings are equal only under the new weights.
INSERT INTO kept.many VALUES (5001, 'room 1', 0), (5002, 'room ١', 0);
-- None of these changes rebuilds the table, so it keeps the old weights.
RENAME TABLE kept.many TO app.menu; DROP DATABASE kept; USE app; DELETE FROM menu;
ALTER TABLE menu ADD emoji VARCHAR(4) COLLATE utf8mb4_general_ci, ADD UNIQUE (emoji);
INSERT INTO menu (id, emoji) VALUES (6001, '🍣'), (6002, '🍺');
CREATE TABLE reactions (id INT PRIMARY KEY, emoji VARCHAR(4) COLLATE utf8mb4_general_ci, FOREIGN KEY (emoji) REFERENCES menu (emoji) ON DELETE CASCADE);
INSERT INTO reactions VALUES (1, '🍣'), (2, '🍺'), (3, '🍺');
