// The lesson "A job queue on several writers": the same workers run under both settings of borealis_row_locks.
import { request, rowsOf } from "./api.js";
import { counted, h, milliseconds } from "./dom.js";
import { check, instances } from "./lesson.js";
import { lockTable } from "./locks.js";

/** @typedef {import("./lesson.js").Plan} Plan */
/** @typedef {import("./lesson.js").Lesson} Lesson */
/** @typedef {import("./application.js").Request} Request */
/** @typedef {{ name: string, instance: string, job?: string | null }} QueueWorker */

const JOBS = 6;
const WORKERS_MAX = 3;
const CLAIM = "SELECT id FROM lesson_jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
const CONFLICT = 1213;
const ADMINISTRATOR = "Administrator";

/** One pass through the queue. */
class QueueRun {
  executions = 0;
  conflicts = 0;

  /** @param {Lesson} lesson */
  constructor(lesson) {
    this.lesson = lesson;
    this.application = lesson.application;
    /** @type {QueueWorker[]} */
    this.workers = instances()
      .slice(0, WORKERS_MAX)
      .map((instance, index) => ({ name: `Worker ${index + 1}`, instance }));
  }

  /**
   * Sets the scope of row locks, fills the queue, and lets each worker claim a job.
   * @param {"INSTANCE" | "CLUSTER"} scope
   */
  async start(scope) {
    for (const instance of instances()) await this.lesson.setGlobal(instance, "borealis_row_locks", scope);
    const jobs = Array.from({ length: JOBS }, (_, index) => `(${index + 1})`);
    await this.lesson.query(instances()[0], "CREATE TABLE IF NOT EXISTS lesson_jobs (id INT PRIMARY KEY)");
    await this.lesson.query(instances()[0], `REPLACE INTO lesson_jobs VALUES ${jobs.join(", ")}`);
    await this.claimJobs();
    const claimed = new Set(this.workers.map(({ job }) => job)).size;
    check(claimed === (scope === "CLUSTER" ? this.workers.length : 1), `unexpected claims. ${this.describeClaims()}`);
  }

  async claimJobs() {
    for (const worker of this.workers) {
      rowsOf(await this.application.send(worker.name, worker.instance, "BEGIN"));
      worker.job = rowsOf(await this.application.ask(worker.name, worker.instance, CLAIM))[0]?.[0];
      if (worker.job) this.executions++;
      else await this.application.send(worker.name, worker.instance, "ROLLBACK");
    }
  }

  /** Completes the claimed jobs, and then all other jobs. */
  async drain() {
    while (this.workers.some(({ job }) => job)) {
      for (const { name, instance, job } of this.workers.filter((worker) => worker.job)) {
        const deleted = await this.application.ask(name, instance, `DELETE FROM lesson_jobs WHERE id = ${job}`);
        const { error } = deleted.error ? deleted : await this.application.ask(name, instance, "COMMIT");
        if (error?.code === CONFLICT) this.conflicts++;
        else if (error) throw new Error(error.text);
      }
      await this.claimJobs();
    }
    const commits = this.executions - this.conflicts;
    check(commits === JOBS, `${counted(commits, "transaction")} committed for ${JOBS} jobs`);
  }

  describeClaims() {
    return this.workers.map(({ name, instance, job }) => `${name} on ${instance} got job ${job}.`).join(" ");
  }

  describeTotals() {
    return `The workers ran ${JOBS} jobs ${this.executions} times, and ${counted(this.conflicts, "transaction")} failed with error 1213.`;
  }
}

/**
 * Starts the application, and shows the locks beside the steps.
 * @param {Lesson} lesson
 */
function prepare(lesson) {
  lesson.run();
  const locks = lockTable();
  lesson.requests.prepend(h("h4", {}, "Locks"), locks.element);
  lesson.cleanUp = locks.remove;
}

/** @returns {Plan} */
export function jobQueue() {
  /** @type {QueueRun} */
  let run;
  /** @type {Promise<Request>} The administrator's attempt to cancel a job that is running. */
  let cancellation;
  let waitedMs = 0;
  return {
    id: "jobs",
    title: "A job queue on several writers",
    mode: "MultiMaster",
    instances: 2,
    manual: "concepts/multi-master.md#locks",
    about: "Run the same queue with row locks that apply to one instance, and then to the whole cluster.",
    steps: [
      {
        text: `A table holds ${JOBS} jobs. Each worker connects to a different {instance}, claims a job with \`FOR UPDATE SKIP LOCKED\`, runs the job, and deletes it. The first run uses the default setting, \`borealis_row_locks = INSTANCE\`.`,
        button: "Let each worker claim a job",
        do: async (lesson) => {
          prepare(lesson);
          run = new QueueRun(lesson);
          await run.start("INSTANCE");
        },
      },
      {
        text: () =>
          `${run.describeClaims()} A row lock applies only to its own instance, so no worker skipped the job. The lock table shows several holders of the same exclusive lock.`,
        button: "Run all jobs",
        do: () => run.drain(),
      },
      {
        text: () =>
          `${run.describeTotals()} The database is correct, because only one transaction committed for each job. However, a job that sends an email would have sent it several times. Next, the lesson sets \`borealis_row_locks = CLUSTER\` and fills the queue again.`,
        button: "Claim jobs with cluster-wide row locks",
        do: async (lesson) => {
          const { application } = lesson;
          run = new QueueRun(lesson);
          await run.start("CLUSTER");
          const [{ job }, { instance }] = run.workers;
          await application.send(ADMINISTRATOR, instance, "SET innodb_lock_wait_timeout = 3600");
          cancellation = application.ask(ADMINISTRATOR, instance, `DELETE FROM lesson_jobs WHERE id = ${job}`);
          /** @type {Request | undefined} */
          let early;
          void Promise.allSettled([cancellation]).then(([outcome]) => {
            if (outcome.status === "fulfilled") early = outcome.value;
          });
          await lesson.until("the administrator's statement to wait", async () => {
            check(!early, `the administrator's statement has not waited (${early?.error?.text ?? "it has succeeded"})`);
            /** @type {{ locks: { name: string, waiters: unknown[] }[] }} */
            const { locks } = await request("v1/locks");
            return locks.some(({ name, waiters }) => name.endsWith(".lesson_jobs") && waiters.length > 0);
          });
        },
      },
      {
        text: () => {
          const [first, second] = run.workers;
          return `${run.describeClaims()} Each worker skipped the rows that were locked on other instances. An administrator on ${second.instance} is now trying to delete job ${first.job}. The lock table shows that this statement waits for the worker on ${first.instance}.`;
        },
        button: "Run all jobs",
        do: async () => {
          await run.drain();
          const { error, milliseconds: waited } = await cancellation;
          if (error) throw new Error(error.text);
          waitedMs = waited;
        },
      },
      {
        text: () =>
          `${run.describeTotals()} The administrator's statement waited ${milliseconds(waitedMs)} instead of causing a {conflict}. Use \`CLUSTER\` when your application relies on row locks across writers. Each lock request then needs a network round trip, so keep \`INSTANCE\` if conflicts are rare and your application retries them.`,
      },
    ],
  };
}
