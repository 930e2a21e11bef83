// The same through Knex.
const [, , port, user, password, database] = process.argv;
const k = require("knex")({
  client: "mysql2",
  connection: { host: "127.0.0.1", port: +port, user, password, database, multipleStatements: true },
});
const out = (n, v) => console.log(n, JSON.stringify(v));
(async () => {
  for (const t of ["ch", "pa"]) await k.schema.dropTableIfExists(t);
  await k.schema.createTable("pa", (t) => {
    t.increments("id");
    t.string("n", 20).notNullable().unique();
    t.json("j");
    t.timestamps(true, true);
    t.decimal("d", 10, 3);
    t.enu("e", ["a", "b"]).defaultTo("a");
    t.binary("bin");
    t.text("tx", "longtext");
    t.boolean("ok").defaultTo(true);
    t.bigInteger("big").unsigned();
    t.time("ti");
    t.date("da");
    t.index(["n", "e"], "ne");
    t.comment("c");
  });
  await k.schema.createTable("ch", (t) => {
    t.uuid("id").primary();
    t.integer("pa_id").unsigned().references("pa.id").onDelete("CASCADE").onUpdate("CASCADE");
    t.integer("x").checkPositive();
  });
  await k("pa").insert([
    { n: "a", j: '{"k":[1,2]}', d: 1.5, big: "18446744073709551615", ti: "10:11:12", da: "2020-02-02" },
    { n: "b" },
  ]);
  await k("pa").insert({ n: "a", d: 9 }).onConflict("n").merge(["d"]);
  await k("pa").insert({ n: "a" }).onConflict("n").ignore();
  out(
    "rows",
    await k("pa")
      .select(
        "id",
        "n",
        "j",
        "d",
        "e",
        "ok",
        "ti",
        k.raw("CAST(big AS CHAR) AS big"),
        k.raw("DATE_FORMAT(da, ?) AS da", ["%Y"]),
      )
      .orderBy("id"),
  );
  await k("ch").insert([
    { id: "1", pa_id: 1, x: 1 },
    { id: "2", pa_id: 1, x: 2 },
    { id: "3", pa_id: 2, x: 3 },
  ]);
  out(
    "cte",
    await k
      .with("s", k("ch").sum("x as t").groupBy("pa_id").select("pa_id"))
      .select("n", "t")
      .from("pa")
      .join("s", "s.pa_id", "pa.id")
      .orderBy("t"),
  );
  out(
    "window",
    await k("ch")
      .select("id")
      .rowNumber("r", (q) => q.partitionBy("pa_id").orderBy("x", "desc"))
      .orderBy("id"),
  );
  out("json", await k("pa").select("id").whereJsonPath("j", "$.k[1]", "=", 2));
  out(
    "superset",
    await k("pa")
      .whereJsonSupersetOf("j", { k: [2] })
      .count("* as n"),
  );
  out(
    "union",
    await k("pa")
      .select("n")
      .union([k("ch").select("id")])
      .orderBy("n"),
  );
  out(
    "check",
    await k("ch")
      .insert({ id: "4", x: -1 })
      .catch((e) => e.errno > 0),
  );
  await k.transaction(async (t) => {
    await t("pa").where({ id: 1 }).forUpdate().skipLocked();
    await t("pa")
      .update({ d: k.raw("?? + 1", ["d"]) })
      .where("id", 1);
    await t("pa").where({ id: 1 }).forShare();
  });
  await k.schema.alterTable("pa", (t) => {
    t.string("n", 40).notNullable().alter();
    t.renameColumn("d", "dd");
    t.dropIndex(["n", "e"], "ne");
    t.dropColumn("tx");
    t.setNullable("n");
  });
  out(
    "columns",
    Object.fromEntries(
      Object.entries(await k("pa").columnInfo())
        .sort()
        .map(([a, b]) => [a, a === "j" || [b.type, b.maxLength, b.nullable]]),
    ),
  );
  out("has", [await k.schema.hasTable("pa"), await k.schema.hasColumn("pa", "dd")]);
  await k("pa").where("id", 1).del();
  out("left", await k("ch").count("* as n"));
  out(
    "stream",
    await new Promise((r) => {
      let n = 0;
      k("ch")
        .stream()
        .on("data", () => n++)
        .on("end", () => r(n));
    }),
  );
  await k.destroy();
})().catch((e) => {
  console.log("FAILED", e.message);
  process.exit(1);
});
