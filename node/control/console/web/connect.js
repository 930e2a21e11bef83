// A `mysql` command that connects to this cluster. The password is never sent to the page.
import { request } from "./api.js";
import { byId, command, h, onKubernetes, sync } from "./dom.js";
import { explained } from "./terms.js";

const HINT = onKubernetes
  ? "To connect from a pod, run this command and enter the password from the cluster's Secret. From your own computer, use `kubectl aurora connect`."
  : "To connect with a MySQL client, run this command. `borealis-node playground status` prints the password.";

/** @type {Account | undefined} */
let account;
/** @type {Endpoint | undefined} */
let endpoint;

/** @param {string} word */
const quoted = (word) => (/^[\w.:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** @param {Cluster} cluster */
export async function see({ endpoints, members }) {
  // A multi-master cluster has no cluster endpoint, so any instance that is ready will do.
  const usable = (/** @type {Endpoint} */ { name }) =>
    name === "cluster" || members.some((member) => member.name === name && member.state === "ready");
  endpoint = endpoints.find(usable) ?? endpoints[0];
  account ??= await request("v1/account").catch(() => undefined);
  if (!account || !endpoint) return;
  const { user, database } = account;
  const words = ["mysql", "-h", endpoint.host, "-P", String(endpoint.port), "-u", user, "-p", database];
  const line = words.filter(Boolean).map(quoted).join(" ");
  sync(byId("connect"), [line], String, () => h("div", {}, h("p", {}, ...explained(HINT)), command(line)));
}
