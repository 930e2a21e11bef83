import mysql from "mysql2/promise";
import { afterEach, beforeEach } from "vitest";

beforeEach(() => alterSystem("BEGIN TEST"));
afterEach(() => alterSystem("END TEST"));

/**
 * Uses its own connection, because a fault rule never matches the connection that added it.
 * @param {string} statement
 */
export async function alterSystem(statement) {
  await using connection = await mysql.createConnection(process.env.DATABASE_URL);
  await connection.query(`ALTER SYSTEM ${statement}`);
}
