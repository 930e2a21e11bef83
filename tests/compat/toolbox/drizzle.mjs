// The schema that drizzle.py pushes.
import { sql } from "drizzle-orm";
import * as my from "drizzle-orm/mysql-core";

export const users = my.mysqlTable("users", {
  id: my.int({ unsigned: true }).autoincrement().primaryKey(),
  email: my.varchar({ length: 120 }).notNull().unique(),
  name: my.varchar({ length: 60 }).default("nobody"),
  role: my.mysqlEnum(["reader", "writer"]).notNull().default("reader"),
  credit: my.decimal({ precision: 10, scale: 2 }).default("0.00"),
  settings: my.json(),
  created: my.timestamp().notNull().defaultNow(),
  changed: my.timestamp().defaultNow().onUpdateNow(),
  // later: born: my.date(),
});

export const posts = my.mysqlTable(
  "posts",
  {
    id: my.bigint({ mode: "number" }).autoincrement().primaryKey(),
    author: my.int({ unsigned: true }).references(() => users.id, { onDelete: "cascade" }),
    title: my.varchar({ length: 200 }).notNull(),
    slug: my.varchar({ length: 200 }).generatedAlwaysAs(sql`lower(title)`, { mode: "stored" }),
    code: my.char({ length: 36 }).default(sql`(uuid())`),
    body: my.text(),
    rate: my.double().default(1.5),
    shown: my.datetime({ fsp: 3 }),
  },
  (table) => [my.index("by_title").on(table.title, table.shown)],
);
