// Models, associations, migrations that change types, locks and errors through Sequelize; one line for each thing done.
const { Sequelize, DataTypes, Op, Transaction } = require("sequelize");
const [, , port, user, password, database] = process.argv;
const out = (name, value) =>
  console.log(
    name,
    JSON.stringify(value, (k, v) => (k === "createdAt" || k === "updatedAt" ? undefined : v)),
  );
(async () => {
  const db = new Sequelize(database, user, password || "", {
    host: "127.0.0.1",
    port: +port,
    dialect: "mysql",
    logging: process.env.LOG ? console.log : false,
  });
  await db.query("DROP TABLE IF EXISTS order_items, orders, tags_posts, tags, posts, customers, profiles");
  const Customer = db.define(
    "customer",
    {
      id: { type: DataTypes.INTEGER.UNSIGNED, autoIncrement: true, primaryKey: true },
      email: { type: DataTypes.STRING(120), unique: true, allowNull: false },
      kind: { type: DataTypes.ENUM("a", "b"), defaultValue: "a" },
      data: DataTypes.JSON,
      born: DataTypes.DATEONLY,
      at: DataTypes.DATE(6),
      balance: { type: DataTypes.DECIMAL(12, 2), defaultValue: 0 },
      blob: DataTypes.BLOB,
      ok: { type: DataTypes.BOOLEAN, defaultValue: true },
      uid: { type: DataTypes.UUID, defaultValue: DataTypes.UUIDV4 },
    },
    {
      paranoid: true,
      indexes: [{ fields: ["kind", "born"] }, { fields: [{ name: "email", length: 10 }], name: "part" }],
    },
  );
  const Order = db.define("order", { total: DataTypes.DOUBLE, note: DataTypes.TEXT });
  const Item = db.define("order_item", { name: DataTypes.STRING, quantity: DataTypes.SMALLINT });
  const Post = db.define("post", { title: DataTypes.STRING }),
    Tag = db.define("tag", { name: { type: DataTypes.STRING, unique: true } });
  Customer.hasMany(Order, { onDelete: "CASCADE" });
  Order.belongsTo(Customer);
  Order.hasMany(Item, { onDelete: "CASCADE" });
  Item.belongsTo(Order);
  Post.belongsToMany(Tag, { through: "tags_posts" });
  Tag.belongsToMany(Post, { through: "tags_posts" });
  await db.sync();
  await db.sync({ alter: true });
  const ann = await Customer.create({
    email: "ann@x",
    data: { a: [1, { b: "é" }] },
    born: "1990-02-28",
    at: new Date("2020-01-02T03:04:05.678Z"),
    balance: "12.30",
    blob: Buffer.from([0, 255, 1]),
  });
  await Customer.bulkCreate([
    { email: "bob@x", kind: "b" },
    { email: "cat@x", balance: 99.99 },
  ]);
  await ann.createOrder(
    {
      total: 1.5,
      note: "n",
      order_items: [
        { name: "pen", quantity: 3 },
        { name: "ink", quantity: 1 },
      ],
    },
    { include: [Item] },
  );
  out(
    "nested",
    await Customer.findAll({
      attributes: ["id", "email", "data", "born", "at", "balance", "ok", "kind"],
      include: [
        { model: Order, attributes: ["id", "total"], include: [{ model: Item, attributes: ["name", "quantity"] }] },
      ],
      order: [
        ["id", "ASC"],
        [Order, Item, "name", "DESC"],
      ],
    }),
  );
  out("blob", (await Customer.findByPk(ann.id)).blob);
  out("json", await Customer.count({ where: { "data.a[1].b": "é" } }));
  out(
    "upsert",
    await Customer.upsert({ id: ann.id, email: "ann@x", balance: 5 }).then(([one, made]) => [one.balance, made]),
  );
  out(
    "group",
    await Customer.findAll({
      attributes: ["kind", [db.fn("COUNT", db.col("id")), "n"], [db.fn("SUM", db.col("balance")), "sum"]],
      group: ["kind"],
      having: db.where(db.fn("COUNT", db.col("id")), Op.gte, 1),
      order: ["kind"],
      raw: true,
    }),
  );
  out(
    "paged",
    await Customer.findAndCountAll({
      where: { email: { [Op.like]: "%@x" } },
      include: [Order],
      limit: 2,
      offset: 1,
      order: ["id"],
      distinct: true,
    }).then((it) => [it.count, it.rows.map((r) => r.email)]),
  );
  await db.transaction({ isolationLevel: Transaction.ISOLATION_LEVELS.READ_COMMITTED }, async (t) => {
    const row = await Customer.findByPk(ann.id, { lock: t.LOCK.UPDATE, transaction: t });
    await row.increment("balance", { by: 2, transaction: t });
    await Customer.findAll({ lock: { level: t.LOCK.SHARE }, skipLocked: true, transaction: t });
  });
  out("locked", (await Customer.findByPk(ann.id)).balance);
  out("duplicate", await Customer.create({ email: "bob@x" }).catch((e) => [e.name, e.errors.map((x) => x.path)]));
  out("parent", await Order.create({ customerId: 999 }).catch((e) => [e.name, e.fields, e.table]));
  const post = await Post.create({ title: "p" });
  await post.addTags(await Tag.bulkCreate([{ name: "x" }, { name: "y" }]));
  out("tags", (await Post.findOne({ include: Tag })).tags.map((t) => t.name).sort());
  const q = db.getQueryInterface();
  await q.addColumn("posts", "views", { type: DataTypes.BIGINT, defaultValue: 7, allowNull: false });
  await q.changeColumn("posts", "title", { type: DataTypes.TEXT("medium") });
  await q.renameColumn("posts", "views", "seen");
  await q.addIndex("posts", ["seen"]);
  await q
    .addConstraint("posts", { type: "check", fields: ["seen"], where: { seen: { [Op.gt]: 0 } }, name: "seen_ok" })
    .catch((e) => out("check", e.message));
  out("describe", await q.describeTable("posts"));
  out(
    "indexes",
    (await q.showIndex("posts")).map((i) => [i.name, i.unique, i.fields.map((f) => f.attribute)]),
  );
  out(
    "keys",
    await q
      .getForeignKeyReferencesForTable("orders")
      .then((all) => all.map((k) => [k.columnName, k.referencedTableName])),
  );
  out("tables", (await q.showAllTables()).map((t) => t.tableName || t).sort());
  await ann.destroy();
  out("paranoid", [await Customer.count(), await Customer.count({ paranoid: false })]);
  await ann.destroy({ force: true });
  out("cascade", [await Order.count(), await Item.count()]);
  await db.close();
})().catch((e) => {
  console.log("FAILED", e.message, e.sql || "", e.stack.split("\n")[1]);
  process.exit(1);
});
