// The lesson "A job queue on several writers": the same workers run under both settings of borealis_row_locks.
import { Application } from "./application.js";
import { counted, h, milliseconds, query } from "./dom.js";
import { lockTable } from "./locks.js";

/** @typedef {import("./lessons.js").Plan} Plan */
/** @typedef {import("./lessons.js").Lesson} Lesson */
/** @typedef {import("./application.js").Request} Request */
/** @typedef {{ name: string, instance: string, job?: string | null }} QueueWorker */

const JOBS = 6;
const WORKERS_MAX = 3;
const CLAIM = "SELECT id FROM lesson_jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
const CONFLICT = 1213;
const ADMINISTRATOR = "Administrator";
/** The console closes an SQL session after one idle minute, which would release the session's locks. */
const KEEP_ALIVE_MS = 20_000;

/** One pass through the queue. */
class QueueRun {
  executions = 0;
  conflicts = 0;

  /**
   * @param {Application} application
   * @param {string[]} instances
   */
  constructor(application, instances) {
    this.application = application;
    this.instances = instances;
    /** @type {QueueWorker[]} */
    this.workers = instances
      .slice(0, WORKERS_MAX)
      .map((instance, index) => ({ name: `Worker ${index + 1}`, instance }));
  }

  /**
   * Sets the scope of row locks, fills the queue, and lets each worker claim a job.
   * @param {"INSTANCE" | "CLUSTER"} scope
   */
  async start(scope) {
    // An earlier attempt at this step may have left transactions open.
    for (const { name, instance } of this.workers) await this.application.send(name, instance, "ROLLBACK");
    for (const instance of this.instances) await query(instance, `SET GLOBAL borealis_row_locks = '${scope}'`);
    const jobs = Array.from({ length: JOBS }, (_, index) => `(${index + 1})`);
    await query(this.instances[0], "CREATE TABLE IF NOT EXISTS lesson_jobs (id INT PRIMARY KEY)");
    await query(this.instances[0], `REPLACE INTO lesson_jobs VALUES ${jobs.join(", ")}`);
    await this.claimJobs();
  }

  async claimJobs() {
    for (const worker of this.workers) {
      await this.application.send(worker.name, worker.instance, "BEGIN");
      const { rows, error } = await this.application.ask(worker.name, worker.instance, CLAIM);
      if (error) throw new Error(error.text);
      worker.job = rows[0]?.[0];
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
  }

  describeClaims() {
    return this.workers.map(({ name, instance, job }) => `${name} on ${instance} got job ${job}.`).join(" ");
  }

  describeTotals() {
    return `The workers ran ${JOBS} jobs ${this.executions} times, and ${counted(this.conflicts, "transaction")} failed with error 1213.`;
  }
}

/**
 * Shows the locks beside the steps, and arranges to restore `borealis_row_locks` when the lesson ends.
 * @param {Lesson} lesson
 * @param {string[]} instances
 */
async function prepare(lesson, instances) {
  const scopes = await Promise.all(instances.map((name) => query(name, "SELECT @@GLOBAL.borealis_row_locks")));
  const application = new Application([]);
  lesson.run(application);
  const locks = lockTable();
  lesson.requests.prepend(h("h4", {}, "Locks"), locks.element);
  const keepAlive = setInterval(() => {
    for (const { name, instance } of new QueueRun(application, instances).workers) {
      void application.send(name, instance, "DO 0");
    }
  }, KEEP_ALIVE_MS);
  lesson.cleanUp = async () => {
    clearInterval(keepAlive);
    locks.remove();
    // An instance that cannot be reached is restarting, which resets the variable too.
    await Promise.allSettled(
      instances.map((name, index) => query(name, `SET GLOBAL borealis_row_locks = '${scopes[index][0][0]}'`)),
    );
  };
}

/**
 * @param {() => string[]} instances
 * @returns {Plan}
 */
export function jobQueue(instances) {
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
          if (!lesson.application.running) await prepare(lesson, instances());
          run = new QueueRun(lesson.application, instances());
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
        do: async ({ application }) => {
          run = new QueueRun(application, instances());
          await run.start("CLUSTER");
          const [{ job }, { instance }] = run.workers;
          await application.send(ADMINISTRATOR, instance, "SET innodb_lock_wait_timeout = 3600");
          cancellation = application.ask(ADMINISTRATOR, instance, `DELETE FROM lesson_jobs WHERE id = ${job}`);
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
