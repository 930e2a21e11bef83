// The lesson "Recover a dropped table".
import { act, rowsOf } from "./api.js";
import { counted, timeOf } from "./dom.js";
import { check, cluster } from "./lesson.js";
import { blame, choose, confirmBacktrack, findRestorePoint, latest, now } from "./past.js";

const NO_TABLE = 1146;
const endpoint = () => cluster.endpoints[0].name;

/**
 * @param {(lesson: import("./lesson.js").Lesson) => Promise<void>} write starts the application
 * @returns {import("./lesson.js").Plan}
 */
export function droppedTable(write) {
  /** The restore point before the mistake, the orders that had been sent by then, and those that are back. */
  const seen = { point: "", sent: 0, back: 0 };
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
          if (!now().kept) await act("keep_moments", { window: "24h" });
          await write(lesson);
          const [[written]] = await lesson.query(endpoint(), "SELECT ROUND(1000 * UNIX_TIMESTAMP(NOW(3)))");
          await lesson.until("a restore point", () => latest() > Number(written));
        },
      },
      {
        text: () =>
          `You can now backtrack to any second since ${timeOf(now().spans.at(-1)?.[0] ?? 0)}. Next, play an administrator who mistakes this cluster for a test database.`,
        button: "Drop the table",
        do: async (lesson) => {
          seen.point = await findRestorePoint(latest());
          seen.sent = lesson.application.requests.length + 1;
          const [[at]] = await lesson.query(endpoint(), "SELECT ROUND(1000 * UNIX_TIMESTAMP(NOW(3)))");
          rowsOf(await lesson.application.ask("Administrator", endpoint(), "DROP TABLE lesson_orders"));
          blame(Number(at), "DROP TABLE lesson_orders", Date.parse(seen.point));
          lesson.cleanUp = () => choose(null);
          const refused = () => lesson.application.requests.filter(({ error }) => error?.code === NO_TABLE);
          await lesson.until("the inserts to fail", () => refused().length >= 3);
        },
      },
      {
        text: () =>
          `Every insert now fails with error ${NO_TABLE} because the table does not exist. The timeline under “Backtrack and snapshots” marks the \`DROP TABLE\`, and selects a restore point before it: ${seen.point}.`,
        button: "Backtrack to before the drop",
        confirm: () => confirmBacktrack(seen.point),
        do: async (lesson) => {
          await act("backtrack", { to: seen.point });
          choose(null);
          lesson.at = Date.now();
          await lesson.until("the application to write", () => lesson.served().length >= 3);
          const count = `SELECT COUNT(*) FROM lesson_orders WHERE number <= ${seen.sent}`;
          seen.back = Number((await lesson.query(endpoint(), count))[0][0]);
          check(seen.back > 0, "the table is back, but has none of the earlier orders");
        },
      },
      {
        text: () =>
          `The table is back with ${counted(seen.back, "order")}, as it was at ${seen.point}. The backtrack undid all later changes in every table and closed all connections, so the application reconnected. The state before the backtrack was saved as a snapshot. If you need to keep later changes to other tables, clone the cluster from the restore point instead, and copy the table from the clone.`,
      },
    ],
  };
}
