// The same through TypeORM.
require("reflect-metadata");
const { DataSource, EntitySchema, MoreThan, Table, TableColumn, TableIndex } = require("typeorm");
const [, , port, username, password, database] = process.argv;
const out = (name, value) => console.log(name, JSON.stringify(value));
const User = new EntitySchema({
  name: "User",
  tableName: "users",
  columns: {
    id: { type: "int", primary: true, generated: "increment", unsigned: true },
    name: { type: "varchar", length: 50, unique: true },
    age: { type: "tinyint", nullable: true },
    bio: { type: "simple-json", nullable: true },
    role: { type: "enum", enum: ["admin", "user"], default: "user" },
    flags: { type: "set", enum: ["x", "y"], nullable: true },
    made: { type: "datetime", precision: 6, createDate: true },
    changed: { type: "datetime", precision: 6, updateDate: true },
    version: { type: "int", version: true },
    gone: { type: "datetime", deleteDate: true, nullable: true },
    money: { type: "decimal", precision: 10, scale: 2, default: 0 },
    full: { type: "varchar", length: 100, generatedType: "STORED", asExpression: "CONCAT(name, '!')", nullable: true },
  },
  relations: {
    photos: { type: "one-to-many", target: "Photo", inverseSide: "user", cascade: true },
    groups: { type: "many-to-many", target: "Group", joinTable: true, cascade: true },
  },
  indices: [{ columns: ["age", "role"] }],
});
const Photo = new EntitySchema({
  name: "Photo",
  columns: {
    id: { type: "uuid", primary: true, generated: "uuid" },
    url: { type: "text" },
    size: { type: "bigint", default: 0 },
  },
  relations: { user: { type: "many-to-one", target: "User", inverseSide: "photos", onDelete: "CASCADE" } },
});
const Group = new EntitySchema({
  name: "Group",
  tableName: "user_groups",
  columns: { id: { type: "int", primary: true, generated: true }, label: { type: "varchar" } },
  relations: {},
});
class M1 {
  name = "M1700000000001";
  async up(q) {
    await q.createTable(
      new Table({
        name: "extra",
        columns: [
          { name: "id", type: "int", isPrimary: true, isGenerated: true, generationStrategy: "increment" },
          { name: "v", type: "varchar", length: "20" },
        ],
      }),
      true,
    );
    await q.addColumn("extra", new TableColumn({ name: "n", type: "int", default: 5 }));
    await q.createIndex("extra", new TableIndex({ name: "extra_v", columnNames: ["v"] }));
    await q.query("INSERT INTO extra (v) VALUES ('12'), ('34')");
    await q.query("ALTER TABLE extra MODIFY v INT NOT NULL");
    await q.renameColumn("extra", "n", "m");
  }
  async down(q) {
    await q.dropTable("extra");
  }
}
(async () => {
  const db = new DataSource({
    type: "mysql",
    host: "127.0.0.1",
    port: +port,
    username,
    password: password || "",
    database,
    entities: [User, Photo, Group],
    synchronize: false,
    migrations: [M1],
    logging: process.env.LOG ? "all" : false,
  });
  await db.initialize();
  await db.dropDatabase();
  await db.synchronize();
  out(
    "in sync",
    (await db.driver.createSchemaBuilder().log()).upQueries.map((q) => q.query),
  );
  const users = db.getRepository("User");
  const ann = await users.save({
    name: "ann",
    age: 30,
    bio: { a: 1 },
    flags: ["x", "y"],
    photos: [{ url: "u1", size: "9007199254740993" }, { url: "u2" }],
    groups: [{ label: "g1" }, { label: "g2" }],
  });
  await users.save([
    { name: "bob", age: 20 },
    { name: "cat", role: "admin", money: 12.5 },
  ]);
  const found = await users.find({
    relations: { photos: true, groups: true },
    order: { id: "ASC", photos: { url: "ASC" }, groups: { id: "ASC" } },
  });
  out(
    "found",
    found.map((u) => [
      u.name,
      u.age,
      u.bio,
      u.role,
      u.flags,
      u.version,
      u.money,
      u.full,
      u.photos.map((p) => [p.url, p.size]),
      u.groups.map((g) => g.label),
    ]),
  );
  out(
    "page",
    await users
      .findAndCount({
        where: { age: MoreThan(10) },
        relations: { photos: true },
        take: 1,
        skip: 1,
        order: { name: "ASC" },
      })
      .then(([rows, n]) => [n, rows.map((r) => r.name)]),
  );
  out(
    "raw",
    await users
      .createQueryBuilder("u")
      .leftJoin("u.photos", "p")
      .select("u.name", "name")
      .addSelect("COUNT(p.id)", "n")
      .groupBy("u.id")
      .having("COUNT(p.id) >= :n", { n: 0 })
      .orderBy("n", "DESC")
      .addOrderBy("u.name")
      .getRawMany(),
  );
  await db
    .transaction("SERIALIZABLE", async (m) => {
      await m.findOne("User", { where: { name: "ann" }, lock: { mode: "pessimistic_write" } });
    })
    .catch((e) => out("serializable", e.message));
  await db.transaction(async (m) => {
    const u = await m.findOne("User", { where: { name: "ann" }, lock: { mode: "pessimistic_read" } });
    u.age = 31;
    await m.save("User", u);
  });
  out("version", (await users.findOneBy({ name: "ann" })).version);
  await users.upsert(
    [
      { name: "bob", age: 21 },
      { name: "dan", age: 1 },
    ],
    ["name"],
  );
  await users.softDelete({ name: "cat" });
  out(
    "left",
    (await users.find({ order: { id: "ASC" } })).map((u) => [u.name, u.age]),
  );
  out(
    "migrated",
    (await db.runMigrations()).map((m) => m.name),
  );
  out("extra", await db.query("SELECT * FROM extra"));
  out(
    "table",
    await db
      .createQueryRunner()
      .getTable("extra")
      .then((t) => t.columns.map((c) => [c.name, c.type, c.isNullable]).sort()),
  );
  await db.undoLastMigration();
  await users.delete(ann.id);
  out("photos", await db.getRepository("Photo").count());
  await db.destroy();
})().catch((e) => {
  console.log("FAILED", e.message, e.query || "");
  process.exit(1);
});
