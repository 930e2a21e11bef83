// Runs a lesson. The server owns its sessions and restores its settings, for which it needs no help from the page: the
// lesson ends when the response that began it is closed.
import { runAction } from "./actions.js";
import { act, messageOf, newSession, request, rowsOf, send } from "./api.js";
import { Application } from "./application.js";
import { byId, h, wait } from "./dom.js";
import { explained } from "./terms.js";
import { UNKNOWN } from "./topology.js";

/**
 * What a step says, and what its button does; a lesson's last step has no button. `do` must throw unless it has observed
 * what the next step says. It runs only if `confirm` agrees.
 * @typedef {{ text: string | ((lesson: Lesson) => string), button?: string, confirm?: () => Promise<boolean>, do?: (lesson: Lesson) => Promise<void> }} Step
 */
/**
 * A lesson, with the mode, the action and the numbers of nodes that it needs. `manual` is the page to read next.
 * @typedef {{ id: string, title: string, mode?: Cluster["mode"], needs?: string, instances?: number, storage?: number, manual: string, about: string, steps: Step[] }} Plan
 */

const STEP_TIMEOUT_MS = 120_000;
const POLL_INTERVAL_MS = 50;

export let cluster = UNKNOWN;
/** @type {Story} */
export let story = { failovers: [], changes: [] };
/** When the page saw the cluster endpoint move to its current target. */
export let endpointMovedAt = 0;

/** @param {Cluster} now */
export function see(now) {
  if (String(now.endpoints[0]?.leads_to) !== String(cluster.endpoints[0]?.leads_to)) endpointMovedAt = Date.now();
  cluster = now;
}

/** @param {Story} now */
export function hear(now) {
  story = now;
}

/** @param {string} name */
export const member = (name) => cluster.members.find((one) => one.name === name);
/** @param {string} name */
export const serves = (name) => member(name)?.state === "ready";
/**
 * Changes when an instance restarts, and when a storage node rejoins with an empty disk.
 * @param {string} name
 */
const incarnationOf = (name) => `${member(name)?.status?.run} ${member(name)?.status?.membership}`;
export const instances = () => cluster.members.filter((one) => one.instance).map((one) => one.name);

/**
 * Fails the step if the cluster has not done what the lesson is about to say.
 * @param {unknown} condition
 * @param {string} otherwise what has happened instead
 */
export function check(condition, otherwise) {
  if (!condition) throw new Error(otherwise);
}

/** @param {Plan} plan */
export const startLesson = (plan) =>
  runAction(byId("lesson-list"), byId("lesson-outcome"), "Starting the lesson …", async () => {
    const abort = new AbortController();
    const response = await send("lesson/begin", {}, abort.signal);
    const lesson = new Lesson(plan, response.headers.get("Lesson") ?? "", abort);
    void Promise.allSettled([response.text()]).then(() => lesson.interrupt());
    lesson.step(0);
    byId("lessons").scrollIntoView();
    return "";
  });

/** A lesson in progress: its application, and what its steps remember. */
export class Lesson {
  /** The time from which the application's requests count. */
  at = 0;
  /** The node that the lesson has broken, the incarnation that it had, and the node that carries on. */
  lost = "";
  lostRun = "";
  other = "";
  /** What the last step has observed, for the text of the next one. */
  finding = "";
  application = new Application((statement) => this.execute(statement), []);
  /** @type {(() => void) | null} Removes what the lesson has added to the rest of the page. */
  cleanUp = null;

  /**
   * @param {Plan} plan
   * @param {string} id
   * @param {AbortController} abort closes the response that keeps the lesson alive
   */
  constructor(plan, id, abort) {
    this.plan = plan;
    this.id = id;
    this.abort = abort;
    this.requests = h(
      "div",
      { className: "beside" },
      h("h4", {}, "Request log"),
      h("p", {}, "The application has not started yet."),
    );
    this.steps = h("ol", { className: "steps" });
    byId("lesson").replaceChildren(
      h("h3", {}, plan.title),
      h("div", { className: "both" }, this.steps, this.requests),
      h("button", { type: "button", className: "end", click: () => this.end() }, "End lesson"),
    );
    byId("lesson").hidden = false;
    byId("lesson-menu").hidden = true;
  }

  get isOver() {
    return this.abort.signal.aborted;
  }

  /**
   * @param {Statement} statement
   * @param {string} [undo] runs on the same instance when the lesson ends
   * @returns {Promise<Answer>}
   */
  execute(statement, undo) {
    return request(`lesson/sql?id=${this.id}`, { statement, undo });
  }

  /**
   * Runs one statement on a connection of its own, and throws if it fails.
   * @param {string} endpoint
   * @param {string} sql
   * @param {string} [undo]
   */
  async query(endpoint, sql, undo) {
    return rowsOf(await this.execute({ session: newSession(), endpoint, sql, last: true }, undo));
  }

  /**
   * Sets a variable of an instance until the lesson ends, and returns its previous value.
   * @param {string} instance
   * @param {string} variable
   * @param {string | number} value
   */
  async setGlobal(instance, variable, value) {
    const before = (await this.query(instance, `SELECT @@GLOBAL.${variable}`))[0][0] ?? "";
    const [now, old] = [String(value), before].map((to) => (/^\d+$/.test(to) ? to : `'${to}'`));
    // A value that the user has set meanwhile stays.
    const restored = `IF(@@GLOBAL.${variable} = ${now}, ${old}, @@GLOBAL.${variable})`;
    const undo = `SET GLOBAL ${variable} = ${/^\d+$/.test(old) ? `CAST(${restored} AS UNSIGNED)` : restored}`;
    if (now !== old) await this.query(instance, `SET GLOBAL ${variable} = ${now}`, undo);
    return before;
  }

  /**
   * @param {string} event completes the sentence "The lesson has waited for …"
   * @param {() => unknown} condition
   */
  async until(event, condition) {
    const deadline = Date.now() + STEP_TIMEOUT_MS;
    while (!(await condition())) {
      check(!this.isOver, "the lesson has ended");
      check(Date.now() < deadline, `the lesson has waited ${STEP_TIMEOUT_MS / 1000} seconds for ${event}`);
      await wait(POLL_INTERVAL_MS);
    }
  }

  /**
   * Kills a node or erases its disk.
   * @param {"kill" | "lose_disk"} action
   * @param {string} name
   */
  async lose(action, name) {
    [this.lost, this.lostRun, this.at] = [name, incarnationOf(name), Date.now()];
    await act(action, { name });
  }

  untilLostNodeIsBack() {
    const isBack = () => serves(this.lost) && incarnationOf(this.lost) !== this.lostRun;
    return this.until(`${this.lost} to restart`, isBack);
  }

  /**
   * Starts the application.
   * @param {import("./application.js").Client[]} clients
   * @param {boolean} apart whether each has a list of its own
   */
  run(clients = [], apart = false) {
    check(!this.isOver, "the lesson has ended");
    this.application = new Application(this.application.execute, clients, apart);
    const hint = h("p", { className: "hint" }, "Consecutive requests with the same result share one row.");
    this.requests.lastChild?.replaceWith(h("div", {}, clients.length > 0 && hint, this.application.list));
    this.application.start();
  }

  /** The requests without an error since `at` and so many milliseconds. */
  served(later = 0) {
    return this.application.since(this.at + later).filter(({ error }) => !error);
  }

  /**
   * The successful requests of one client on one instance since `at`.
   * @param {string} server
   * @param {string} client
   */
  servedBy(server, client) {
    return this.served().filter((one) => one.server === server && one.client === client);
  }

  /** @param {number} number */
  step(number) {
    const { text, button, confirm, do: work } = this.plan.steps[number];
    const says = h("p", {}, ...explained(typeof text === "function" ? text(this) : text));
    const [go, outcome] = [h("button", { type: "button" }, button), h("p", { className: "hint" })];
    go.addEventListener("click", () =>
      runAction(go, outcome, "Working …", async () => {
        if (confirm && !(await confirm())) return "";
        try {
          await work?.(this);
          go.remove();
          if (!this.isOver) this.step(number + 1);
        } catch (error) {
          // A step that has run in part cannot be repeated: a second COMMIT, for example, would succeed.
          if (!this.isOver) this.fail(`This step failed: ${messageOf(error)}. End the lesson, and start it again.`);
        }
        return "";
      }),
    );
    const more = h("code", {}, `docs/${this.plan.manual}`);
    const over = h("p", { className: "over" }, "You have finished this lesson. Read more in ", more, ".");
    this.steps.append(h("li", {}, says, button ? [go, outcome] : over));
    go.focus({ preventScroll: true });
  }

  /** @param {string} text */
  fail(text) {
    this.steps.querySelector("li > button")?.remove();
    this.steps.lastElementChild?.append(h("p", { role: "alert" }, text));
  }

  stop() {
    this.abort.abort();
    this.application.stop();
    this.cleanUp?.();
  }

  interrupt() {
    if (this.isOver) return;
    this.stop();
    this.fail("This lesson has ended, because another page has started one or the connection to the console was lost.");
  }

  async end() {
    byId("lesson").hidden = true;
    byId("lesson-menu").hidden = false;
    byId("lessons").scrollIntoView();
    // After an interruption, the faults may belong to another page's lesson.
    if (this.isOver) return;
    this.stop();
    await runAction(byId("lesson-list"), byId("lesson-outcome"), "Ending the lesson …", async () => {
      // A frozen instance gets its settings back only after it has recovered.
      const [, recovery] = await Promise.all([request("lesson/end", { id: this.id }), act("recover")]);
      return `The lesson has ended, and its settings are restored. ${recovery}`;
    });
  }
}
