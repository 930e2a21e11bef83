// Every button that changes the cluster goes through `runAction`.
import { messageOf } from "./api.js";
import { clock, find, h, say } from "./dom.js";

// An action often finishes between the two clicks of a double click. The second click would then hit the new writer, or
// whatever has taken the button's place. A key that is held down has the same effect.
/** @param {Event} event */
function ignoreOnButton(event) {
  if (!(event.target instanceof Element && event.target.closest("button"))) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}
addEventListener("click", (event) => event.detail > 1 && ignoreOnButton(event), true);
addEventListener("keydown", (event) => event.repeat && event.key === "Enter" && ignoreOnButton(event), true);

/**
 * Runs `work` unless another action of the same group is running, and reports its result or its error.
 * @param {HTMLElement} group the controls that are unavailable meanwhile. Unlike `disabled`, this keeps the focus.
 * @param {HTMLElement} output
 * @param {string} progress what the output says meanwhile
 * @param {() => Promise<string>} work returns a message, which may be empty
 */
export async function runAction(group, output, progress, work) {
  if (group.ariaDisabled) return;
  group.ariaDisabled = "true";
  output.classList.remove("failed");
  say(output, progress);
  try {
    const message = await work();
    // The message stays while the cluster changes, so it says when it was true.
    output.replaceChildren(...(message ? [h("time", {}, clock(Date.now())), " ", ...formatMessage(message)] : []));
  } catch (error) {
    output.classList.add("failed");
    output.replaceChildren(...formatMessage(`The action failed: ${messageOf(error)}`));
  } finally {
    group.ariaDisabled = null;
  }
}

/**
 * Shows a message's commands as code, and its addresses as links without their access keys.
 * @param {string} message
 */
const formatMessage = (message) =>
  message.split(/(http:\S+|`[^`]+`)/).map((part, index) => {
    if (index % 2 === 0) return part;
    if (part.startsWith("`")) return h("code", {}, part.slice(1, -1));
    return h("a", { href: part, target: "_blank", rel: "noopener" }, part.split("?")[0]);
  });

/**
 * Asks before an action that replaces data. Returns whether the user has agreed.
 * @param {string} question names the exact target
 * @param {string} consequences
 * @param {string} verb the label of the button that agrees
 * @returns {Promise<boolean>}
 */
export function confirmAction(question, consequences, verb) {
  const dialog = find(document, "#confirmation", HTMLDialogElement);
  say(find(dialog, "h2", HTMLElement), question);
  say(find(dialog, "p", HTMLElement), consequences);
  say(find(dialog, "[value=yes]", HTMLElement), verb);
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true });
  });
}
