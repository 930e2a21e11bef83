// The JSON that the page lives on, for the check of its types; docs/reference/console.md describes it.

interface Cluster {
  name: string;
  title: string;
  mode: "SingleMaster" | "MultiMaster";
  health: { state: "healthy" | "degraded" | "unavailable"; summary: string };
  realism: string | null;
  writer: string | null;
  endpoints: Endpoint[];
  members: Member[];
  cuts: { from: string; to: string }[];
  actions: string[];
}

interface Endpoint {
  name: string;
  host: string;
  port: number;
  leads_to: string[];
}

/** The administrator's account, without its password. */
interface Account {
  user: string;
  database: string;
}

type State = "starting" | "ready" | "unready" | "paused" | "stopped" | "dead";

interface Member {
  name: string;
  zone: string;
  state: State;
  instance: boolean;
  status: Status | null;
  partitioned: boolean;
  actions: string[];
  /** `until` is in milliseconds since 1970. */
  fault?: { kind: "keep-down" | "freeze" | "isolate" | "isolate-inbound" | "isolate-outbound"; until: number };
}

/** What a member says of itself: an instance the first half, a storage node the second. */
interface Status {
  run?: string;
  role?: "writer" | "reader";
  connections?: number;
  outdated_tables?: number;
  endpoint_waits?: boolean;
  id?: number;
  membership?: number;
  voting?: boolean;
  peers?: number;
  refusing?: string | null;
  set_aside?: string[];
}

/** Milliseconds since 1970, and what each member counts. */
interface Figures {
  at: number;
  of: Record<string, Counts>;
}

type Counts = Record<string, number | undefined>;

interface Story {
  failovers: Failover[];
  changes: { at: number; name: string; state: State }[];
}

/** Steps are in milliseconds after `at`. */
interface Failover {
  at: number;
  from: string;
  cause: "ended" | "paused" | "unreachable" | "resigned";
  to: string | null;
  began_earlier: boolean;
  noticed: number | null;
  seat_taken: number | null;
  endpoint_moved: number | null;
  first_write: number | null;
}

/** All times are in milliseconds since 1970. */
interface Past {
  at: number;
  kept: boolean;
  spans: [number, number][];
  snapshots: { name: string; made: number }[];
  trouble: string | null;
}

interface Conflict {
  at: number;
  loser: string;
  winner: string | null;
  table: string;
  index: string | null;
  row: string;
  cause: string;
  again: boolean;
}

interface FaultReport {
  rules: { rule: string; hits: number; state: string }[];
  users: { user: string; instance: string; errors: string; recovery_ms: number | null }[];
  unavailable: string[];
}

interface LockReport {
  locks: LockEntry[];
  row_locks: Record<string, string>;
  unavailable: string[];
  truncated: boolean;
}

interface LockEntry {
  kind: "global" | "named" | "table" | "row";
  name: string;
  row: string | null;
  holders: LockSession[];
  waiters: LockSession[];
}

interface LockSession {
  instance: string | null;
  connection: number;
  mode: string;
}

/** The way of one write; times are in milliseconds after it began. */
interface Way {
  instance: string;
  rows: number;
  bytes: number;
  votes: { storage: number; after: number; accepted: boolean }[];
  decided: number;
  committed: boolean;
  arrived: Record<string, number>;
}

interface Statement {
  session: string;
  endpoint: string;
  sql: string;
  last: boolean;
  connection?: string;
}

/** What a statement was answered. A lost connection has no code. */
interface Answer {
  server?: string | null;
  connection?: string | null;
  columns: string[];
  rows: (string | null)[][];
  error?: { code?: number | null; text: string } | null;
  milliseconds: number;
}
