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

// All times are in UTC, as in the output of the commands and in the logs.
/** @param {number} at */
export const clock = (at) => `${new Date(at).toISOString().slice(11, 19)}\u00a0UTC`;

/**
 * A time, with its date unless that is today's.
 * @param {number} at
 */
export function timeOf(at) {
  const [day, today] = [at, Date.now()].map((time) => new Date(time).toISOString().slice(0, 10));
  return day === today ? clock(at) : `${day} ${clock(at)}`;
}

/** @param {number} time in milliseconds */
export const wait = (time) => new Promise((done) => setTimeout(done, time));
