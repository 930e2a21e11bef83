// An application for the lessons: its clients write and read through the cluster's endpoints, one request after the other.
// Only a client's routine opens a lost connection again, as a pool does. Any other request on a lost connection fails.
import { messageOf } from "./api.js";
import { clock, counted, h, milliseconds, wait } from "./dom.js";

export const PAUSE = 150; // milliseconds between two requests of a client
const SHOWN = 60;
const SERVER_SHUTDOWN = 1053;

/**
 * What it asks for the n-th time, and after which answers it gives its connection up.
 * A client with `hosts` moves to the next endpoint in that list when it loses its connection.
 * @typedef {{ name: string, endpoint: string, hosts?: string[], ask: (number: number) => string, leaves?: (answer: Answer) => boolean }} Client
 */
/** @typedef {Answer & { at: number, ended: number, client: string, sql: string, number?: number, stale?: boolean }} Request */
/**
 * A row of the request log: consecutive requests of one client that had the same outcome.
 * @typedef {{ element: HTMLElement, outcome: string, since: number, repeats: number, slowest: number }} Row
 */

export class Application {
  /**
   * @param {(statement: Statement) => Promise<Answer>} execute
   * @param {Client[]} clients
   * @param {boolean} apart whether each has a list of its own
   */
  constructor(execute, clients, apart = false) {
    this.execute = execute;
    this.clients = clients;
    /** @type {Request[]} */
    this.requests = [];
    this.running = false;
    /** @type {Map<string, string>} The connection of each client to each endpoint. */
    this.connections = new Map();
    /** @type {Map<string, Row>} The latest row of each client. */
    this.rows = new Map();
    const list = (of = "the application") => h("ol", { className: "requests", "aria-label": `Requests of ${of}` });
    const single = list();
    /** @type {Map<string, HTMLOListElement>} */
    this.lists = new Map(clients.map(({ name }) => [name, apart ? list(name) : single]));
    this.rest = single;
    this.list = apart
      ? h("div", { className: "apart" }, ...[...this.lists].map(([name, one]) => h("div", {}, h("h5", {}, name), one)))
      : single;
  }

  start() {
    this.running = true;
    for (const client of this.clients) void this.serve(client);
  }

  stop() {
    this.running = false;
  }

  /**
   * @param {string} client
   * @param {string} endpoint
   * @param {string} text
   * @returns {Promise<Request>}
   */
  async send(client, endpoint, text, last = false) {
    const [key, at] = [`${client} ${endpoint}`, Date.now()];
    const statement = { session: client, endpoint, sql: text, last, connection: this.connections.get(key) };
    /** @type {Answer} */
    const answer = await this.execute(statement).catch((error) => ({
      error: { text: messageOf(error) },
      rows: [],
      columns: [],
      milliseconds: Date.now() - at,
    }));
    if (answer.connection) this.connections.set(key, answer.connection);
    return { ...answer, at, ended: Date.now(), client, sql: text };
  }

  /** @param {Client} client */
  async serve(client) {
    for (let number = 1; this.running; number++) {
      const request = await this.send(client.name, client.endpoint, client.ask(number));
      request.number = number;
      const leaves = client.leaves?.(request);
      if (leaves) await this.send(client.name, client.endpoint, "DO 0", true);
      if (leaves || (request.error && !request.error.code))
        this.connections.delete(`${client.name} ${client.endpoint}`);
      const { hosts, endpoint } = client;
      const moves = hosts && request.error && (request.error.code ?? SERVER_SHUTDOWN) === SERVER_SHUTDOWN;
      if (moves) client.endpoint = hosts[(hosts.indexOf(endpoint) + 1) % hosts.length];
      const outcome = request.error ? `error ${request.error.code}` : "ok";
      // A failed connection attempt has no server, and belongs in the row of the lost connection before it.
      this.note(request, request.error && !request.error.code ? outcome : `${request.server} ${outcome}`);
      // The other hosts are tried at once. The client pauses only after the last host in its list has failed too.
      if (!moves || client.endpoint === hosts[0]) await wait(PAUSE);
    }
  }

  /**
   * One request that is not part of the clients' routine.
   * @param {string} client
   * @param {string} endpoint
   * @param {string} text
   * @param {string} [latest] for a read, the value that was last committed
   */
  async ask(client, endpoint, text, latest) {
    const request = await this.send(client, endpoint, text);
    request.stale = latest !== undefined && !request.error && request.rows[0]?.[0] !== latest;
    this.note(request);
    return request;
  }

  /**
   * Logs a request. Repeated outcomes share a row, so that a single failure stays in view.
   * @param {Request} request
   * @param {string} outcome empty if the request gets a row of its own
   */
  note(request, outcome = "") {
    this.requests.push(request);
    const list = this.lists.get(request.client) ?? this.rest;
    let row = this.rows.get(request.client);
    const added = !row || !outcome || row.outcome !== outcome;
    if (!row || added) {
      const element = h("li", { className: request.error ? "failed" : "" });
      element.classList.toggle("stale", request.stale === true);
      row = { element, outcome, since: request.at, repeats: 0, slowest: 0 };
      this.rows.set(request.client, row);
      list.append(element);
    }
    row.repeats++;
    row.slowest = Math.max(row.slowest, request.milliseconds);
    const slowest = row.repeats > 1 ? `, slowest ${milliseconds(row.slowest)}` : "";
    row.element.replaceChildren(
      h("time", {}, clock(row.since)),
      h("b", {}, request.server ? `${request.client} → ${request.server}` : request.client),
      h("span", { className: "repeats" }, outcome && counted(row.repeats, "request")),
      h("code", {}, request.sql),
      h("span", { className: "result" }, `${result(request)} (${milliseconds(request.milliseconds)}${slowest})`),
    );
    while (list.children.length > SHOWN) list.firstChild?.remove();
    if (added) list.scrollTop = list.scrollHeight;
  }

  /** @param {number} at */
  since(at) {
    return this.requests.filter((request) => request.ended >= at);
  }
}

/** @param {Request} request */
function result({ error, rows, stale }) {
  if (error?.code) return `Error ${error.code}: ${error.text}`;
  if (error) return `Connection error: ${error.text}`;
  const text = rows.map((row) => row.join(", ")).join("; ");
  return rows.length ? `${stale ? "Stale result" : "Result"}: ${text.slice(0, 80)}` : "OK";
}
