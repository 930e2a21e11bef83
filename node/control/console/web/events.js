// A shared worker that reads the event stream for all tabs of a console. A browser opens only six connections to a
// server, so a stream for each tab would leave none for requests.
const RETRY_INTERVAL_MS = 1000;
const channel = new BroadcastChannel(self.name);
/** @type {Map<string, string>} The latest data of each event, for a tab that opens later. */
const latest = new Map();

function connect() {
  const source = new EventSource("v1/events");
  for (const name of ["cluster", "story", "conflicts", "past", "figures"]) {
    source.addEventListener(name, ({ data }) => {
      // Rates need two different samples, so a sample is never sent twice.
      if (name !== "figures") latest.set(name, data);
      channel.postMessage({ name, data });
    });
  }
  source.addEventListener("error", async () => {
    source.close();
    latest.clear();
    // An EventSource does not report the status of its response.
    const response = await fetch("v1/account").catch(() => undefined);
    channel.postMessage({ name: response?.status === 401 ? "logged-out" : "disconnected", data: "null" });
    setTimeout(connect, RETRY_INTERVAL_MS);
  });
}

// A new tab asks through the channel, so it is certain to receive the response.
channel.addEventListener("message", () => {
  for (const [name, data] of latest) channel.postMessage({ name, data });
});
connect();
