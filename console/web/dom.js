// Small helpers for finding, making and changing elements.

/**
 * The element that a selector describes; the page has it, and it is of that kind.
 * @template {Element} Kind
 * @param {ParentNode} parent
 * @param {string} selector
 * @param {new () => Kind} kind
 * @returns {Kind}
 */
export function find(parent, selector, kind) {
  const found = parent.querySelector(selector);
  if (!(found instanceof kind)) throw new Error(`there is no ${selector} here`);
  return found;
}

/** @param {string} id */
export const byId = (id) => find(document, `#${id}`, HTMLElement);

/**
 * Shows or hides a section together with its link in the navigation bar.
 * @param {string} id
 * @param {boolean} shown
 */
export function showSection(id, shown) {
  for (const part of [byId(id), find(document, `nav [href="#${id}"]`, HTMLElement)]) part.hidden = !shown;
}

/** The operator serves a console at /NAMESPACE/CLUSTER/, and the playground serves it at /. */
export const onKubernetes = location.pathname !== "/";

/** @typedef {Node | string | false | null | undefined} Child */

/**
 * An element: properties are set, names with a dash or of ARIA become attributes, functions listen to events.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, unknown>} properties
 * @param {...(Child | Child[])} children
 */
export function h(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (typeof value === "function") element.addEventListener(name, /** @type {EventListener} */ (value));
    else if (name.includes("-") || name === "role") element.setAttribute(name, String(value));
    else Object.assign(element, { [name]: value });
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/**
 * Changes a text only if it is another: nothing is announced or drawn again for nothing.
 * @param {Element} element
 * @param {string} text
 */
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/**
 * Keeps one child of `parent` for each item, in order; those that stay keep their focus.
 * @template Item
 * @param {Element} parent
 * @param {Item[]} items
 * @param {(item: Item) => string} key
 * @param {(item: Item) => HTMLElement} make
 * @param {(element: HTMLElement, item: Item) => void} [change]
 */
export function sync(parent, items, key, make, change) {
  const known = new Map([...parent.children].map((child) => [child.getAttribute("data-key"), child]));
  for (const [index, item] of items.entries()) {
    const name = key(item);
    let child = known.get(name);
    if (!(child instanceof HTMLElement)) {
      child = make(item);
      child.setAttribute("data-key", name);
    }
    known.delete(name);
    if (parent.children[index] !== child) parent.insertBefore(child, parent.children[index] ?? null);
    change?.(/** @type {HTMLElement} */ (child), item);
  }
  for (const left of known.values()) left.remove();
}

/** @param {number | null | undefined} value */
export function milliseconds(value) {
  if (value === null || value === undefined) return "…";
  if (value < 10) return `${value.toFixed(1)}\u00a0ms`;
  return value < 1000 ? `${Math.round(value)}\u00a0ms` : `${(value / 1000).toFixed(2)}\u00a0s`;
}

/**
 * A number and its noun: "1 request", "2 requests".
 * @param {number} number
 * @param {string} singular
 */
export const counted = (number, singular, plural = `${singular}s`) => `${number} ${number === 1 ? singular : plural}`;

/**
 * A shell command with a button that copies it.
 * @param {string} text
 */
export function command(text) {
  const code = h("code", {}, text);
  const button = h("button", { type: "button", "aria-live": "polite" }, "Copy");
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(text);
      say(button, "Copied");
    } catch {
      // Browsers offer the clipboard only over HTTPS and on localhost.
      getSelection()?.selectAllChildren(code);
      say(button, "Press Ctrl+C");
    }
  });
  button.addEventListener("blur", () => say(button, "Copy"));
  return h("div", { className: "command" }, code, button);
}

/** @param {number} at */
export const clock = (at) =>
  new Date(at).toLocaleTimeString(undefined, { hour: "2-digit", minute: "2-digit", second: "2-digit" });

/**
 * @param {string} path
 * @param {object} body
 */
async function post(path, body) {
  const response = await fetch(path, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });
  if (response.headers.get("Content-Type")?.startsWith("application/json")) return response.json();
  return { refused: await response.text() };
}

/** The prefix of the message for an action that the server refused. */
export const FAILED = "The action failed: ";

/**
 * Does something to the cluster; answers with a sentence.
 * @param {string} action
 * @param {object} about
 * @returns {Promise<string>}
 */
export async function act(action, about = {}) {
  const answer = await post("v1/actions", { action, ...about });
  return answer.done ?? FAILED + answer.refused;
}

/**
 * Like `act`, but throws if the server refuses, so that a lesson does not wait for an effect that never comes.
 * @param {string} action
 * @param {object} about
 */
export async function actOrThrow(action, about = {}) {
  const answer = await post("v1/actions", { action, ...about });
  if (answer.done === undefined) throw new Error(answer.refused);
}

/**
 * One statement in a session of that name at that endpoint.
 * @param {string} session
 * @param {string} endpoint
 * @param {string} text
 * @param {boolean} last whether the session's connection is closed after it
 * @returns {Promise<Answer>}
 */
export async function sql(session, endpoint, text, last = false) {
  const answer = await post("v1/sql", { session, endpoint, sql: text, last });
  return answer.refused ? { error: { text: answer.refused }, rows: [], columns: [], milliseconds: 0 } : answer;
}

/** A name for a new session. Every page of a console shares one set of sessions. */
export const newSession = () => Math.random().toString(36).slice(2);

/**
 * Runs one statement on a connection of its own, and throws if the statement fails.
 * @param {string} endpoint
 * @param {string} text
 */
export async function query(endpoint, text) {
  const { rows, error } = await sql(newSession(), endpoint, text, true);
  if (error) throw new Error(error.text);
  return rows;
}
