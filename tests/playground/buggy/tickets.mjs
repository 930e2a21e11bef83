// A ticket office on Sequelize, with AUTO_INCREMENT keys and a reader pool. The argument selects a bug.
import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { DataTypes, Sequelize } from "sequelize";

const bug = process.argv[2];

function open(url) {
  const pool = new Sequelize(url, { logging: false });
  pool.afterConnect(({ stream }) => {
    stream.setTimeout(3000, () => stream.destroy(new Error("timed out")));
  });
  const bookings = pool.define("booking", { code: DataTypes.UUID });
  const tickets = pool.define("ticket", { bookingId: DataTypes.INTEGER, seat: DataTypes.INTEGER });
  return { pool, bookings, tickets };
}

const writers = process.env.DATABASE_WRITER_URLS.split(",").map(open);
const reader = open(process.env.DATABASE_READER_URL);

async function book({ bookings, tickets }, code, seat, transaction) {
  try {
    const { id } = await bookings.create({ code }, { transaction });
    await tickets.create({ bookingId: id, seat }, { transaction });
  } catch (error) {
    if ([1290, 1792, 1836].includes(error.parent?.errno)) transaction?.connection.destroy();
    throw error;
  }
}

async function bookWithRetry(code, seat) {
  for (let attempt = 0; attempt < 150; attempt++) {
    const writer = writers[attempt % writers.length];
    try {
      if (bug === "no-transaction") return await book(writer, code, seat);
      return await writer.pool.transaction((transaction) => book(writer, code, seat, transaction));
    } catch (error) {
      if (error.parent?.errno === 1062) return;
      if (bug === "no-conflict-retry" && error.parent?.errno === 1213 && error.sql.startsWith("COMMIT")) throw error;
      await delay(100);
    }
  }
  throw new Error("gave up");
}

async function confirm(code) {
  for (const { bookings } of bug === "trusts-replica" ? [reader] : [reader, ...writers]) {
    if (await bookings.findOne({ where: { code } }).catch(() => null)) return;
  }
  throw new Error("no such booking");
}

for (let number = 1; number <= 3; number++) {
  const code = randomUUID();
  await bookWithRetry(code, bug === "counts-on-replica" ? 1 + (await reader.tickets.count()) : number);
  // A user's next request takes longer to arrive than a healthy replica lags.
  await delay(100);
  await confirm(code);
}
process.exit(0);
