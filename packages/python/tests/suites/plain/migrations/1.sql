ALTER DATABASE COLLATE utf8mb4_bin;
CREATE TABLE products (id INT PRIMARY KEY, stock INT NOT NULL);
CREATE TABLE orders (
  id INT AUTO_INCREMENT PRIMARY KEY,
  product_id INT NOT NULL,
  FOREIGN KEY (product_id) REFERENCES products (id)
) AUTO_INCREMENT = 100;
CREATE TRIGGER take_stock AFTER INSERT ON orders FOR EACH ROW
  UPDATE products SET stock = stock - 1 WHERE id = NEW.product_id;
INSERT INTO products VALUES (1, 11);
INSERT INTO orders VALUES (1, 1);
