// The lesson "Recover a dropped table": it goes, and comes back from the moment before.
import { actOrThrow, counted, query } from "./dom.js";
import { blame, latest, now, timeOf } from "./past.js";

const NO_TABLE = 1146;

/** @typedef {import("./lessons.js").Plan} Plan */

/**
 * @param {{ until: (condition: () => unknown) => Promise<void>, write: (lesson: any) => Promise<void>, endpoint: () => string }} with_ what all lessons have
 * @returns {Plan}
 */
export function dropped({ until, write, endpoint }) {
  /** Of this lesson: the moment before the mistake, the orders that had been sent, and those that are back. */
  const seen = { moment: 0, sent: 0, back: 0 };
  /** @param {string} text */
  const ask = async (text) => Number((await query(endpoint(), text))[0]?.[0]);
  return {
    id: "dropped",
    title: "Recover a dropped table",
    needs: "backtrack",
    manual: "operations/backup-and-recovery.md",
    about: "Drop a table by mistake, then backtrack the cluster to get it back.",
    steps: [
      {
        text: "The application inserts orders. This step also enables {backtrack} with a 24-hour window, unless backtrack is already enabled.",
        button: "Start the application",
        do: async (lesson) => {
          if (!now().kept) await actOrThrow("keep_moments", { window: "24h" });
          await ask("DROP TABLE IF EXISTS lesson_orders");
          await write(lesson);
          const written = now().at;
          await until(() => latest() > written);
        },
      },
      {
        text: () =>
          `You can now backtrack to any second since ${timeOf(now().spans.at(-1)?.[0] ?? 0)}. Next, play an administrator who mistakes this cluster for a test database.`,
        button: "Drop the table",
        do: async (lesson) => {
          seen.moment = latest();
          seen.sent = lesson.application.requests.length + 1;
          const at = await ask("SELECT ROUND(1000 * UNIX_TIMESTAMP(NOW(3)))");
          await lesson.application.ask("Administrator", endpoint(), "DROP TABLE lesson_orders");
          blame(at, "DROP TABLE lesson_orders", seen.moment);
          const refused = () => lesson.application.requests.filter(({ error }) => error?.code === NO_TABLE);
          await until(() => refused().length >= 3);
        },
      },
      {
        text: () =>
          `Every insert now fails with error ${NO_TABLE} because the table does not exist. The timeline under “Backtrack and snapshots” marks the \`DROP TABLE\`, and selects a restore point before it: ${timeOf(seen.moment)}.`,
        button: "Backtrack to before the drop",
        do: async (lesson) => {
          await actOrThrow("backtrack", { to: new Date(seen.moment).toISOString() });
          lesson.at = Date.now();
          await until(() => lesson.served().length >= 3);
          seen.back = await ask(`SELECT COUNT(*) FROM lesson_orders WHERE number <= ${seen.sent}`);
        },
      },
      {
        text: () =>
          `The table is back with ${counted(seen.back, "order")}, which is everything that had been committed by ${timeOf(seen.moment)}. The backtrack undid all later changes in every table and closed all connections, so the application reconnected. The state before the backtrack was saved as a snapshot. If you need to keep later changes to other tables, clone the cluster from the restore point instead, and copy the table from the clone.`,
      },
    ],
  };
}
