// Requests to the console's server. A failed request throws an error whose message is meant for the user.

/**
 * Sends a GET request, or a POST request if there is a body.
 * @param {string} path
 * @param {object} [body]
 * @param {AbortSignal} [signal]
 */
export async function send(path, body, signal) {
  const post = body && { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(path, { ...post, signal }).catch(() => {
    throw new Error(NO_RESPONSE);
  });
  if (response.ok) return response;
  const answer = await response.json().catch(() => undefined);
  throw new Error(answer?.refused ?? `the console responded with HTTP status ${response.status}`);
}

const NO_RESPONSE = "the console did not respond, so the result is unknown. Check that the cluster is still running";

/**
 * Returns the JSON of a response, or null if it has no content.
 * @param {string} path
 * @param {object} [body]
 */
export async function request(path, body) {
  const response = await send(path, body);
  if (response.status === 204) return null;
  return response.json().catch(() => {
    throw new Error(NO_RESPONSE);
  });
}

/**
 * Runs an action on the cluster, and returns the server's message.
 * @param {string} action
 * @param {object} parameters
 * @returns {Promise<string>}
 */
export const act = async (action, parameters = {}) => (await request("v1/actions", { action, ...parameters })).done;

/** A name for a new session. Every page of a console shares one set of sessions. */
export const newSession = () => Math.random().toString(36).slice(2);

/**
 * Returns a statement's rows, or throws its error.
 * @param {Answer} answer
 */
export function rowsOf({ rows, error }) {
  if (error) throw new Error(error.code ? `error ${error.code}: ${error.text}` : error.text);
  return rows;
}

/**
 * Runs one statement on a connection of its own.
 * @param {string} endpoint
 * @param {string} sql
 */
export const query = async (endpoint, sql) =>
  rowsOf(await request("v1/sql", { session: newSession(), endpoint, sql, last: true }));

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));
