// The JSON of a stream, for `tsc --checkJs`. `stream.rs` defines and explains each field.

export type Unit = "step" | "us";
export type States = Record<string, ServerState>;

export interface Stream {
  title: string;
  summary: string[];
  about?: string;
  verdict?: { name: string; text: string };
  unit?: Unit;
  focus?: number;
  loop_start?: number;
  servers: string[];
  initial: States;
  in_flight?: Message[];
  events: StreamEvent[];
  faults?: Fault[];
  curves?: Curve[];
  /** The page sets this for a session, which leaves out the heartbeats before that time. */
  heartbeatsFrom?: number;
  notes?: string[];
  details?: { title: string; lines: string[]; is_open: boolean }[];
}

export interface StreamEvent {
  at: number;
  kind:
    | "deliver"
    | "drop"
    | "timeout"
    | "client"
    | "refusal"
    | "disk"
    | "crash"
    | "restart"
    | "fault"
    | "role"
    | "commit"
    | "truncate"
    | "violation"
    | "other";
  server?: string;
  label: string;
  because?: string[];
  sections?: string[];
  output?: string[];
  sent?: Message[];
  delivered?: number;
  dropped?: number;
  timeout?: number;
  periods?: Period[];
  request?: ClientRequest;
  after?: States;
  /** The timeline adds the mark `deletion`. */
  mark?: "commit" | "election" | "fault" | "violation" | "deletion";
  violation?: { property: string; text: string; servers?: string[] };
  /** The result of `Timeline.isQuiet`, once it is known. */
  isQuiet?: boolean;
}

export interface Period {
  server: string;
  kind: "fsync" | "lease" | "promise";
  ago: number;
  lasted: number;
  left: number;
}

export interface ClientRequest {
  client: number;
  text: string;
  answer: string | null;
  server: string | null;
  is_write: boolean;
  took_us: number;
  is_done: boolean;
}

export interface Message {
  id: number;
  from: string;
  to: string;
  kind: string;
  term: number;
  label: string;
  text: string;
  fields?: [name: string, value: string][];
  is_heartbeat?: boolean;
}

export interface ServerState {
  role: "follower" | "pre-candidate" | "candidate" | "leader";
  term: number;
  vote: string | null;
  leader: string | null;
  votes?: string[];
  progress?: Record<string, { matched: number; next: number }>;
  log: LogEntry[];
  commit: number;
  applied: number;
  executed?: string[];
  disk: { term: number; vote: string | null; log: string };
  unsynced?: string[];
  broken?: string;
  snapshot?: number;
  snapshot_members?: string;
  members?: string;
  voters?: string[];
  learners?: string[];
  /** Missing while the server runs. */
  status?: "paused" | "down";
  disk_stalled?: boolean;
  fields?: string[];
  /** The timeline sets this once the removal of the server is committed. */
  isRemoved?: boolean;
}

export interface LogEntry {
  index: number;
  term: number;
  kind: "no-op" | "configuration" | "session" | "command" | "routine";
  value: string;
  durable: boolean;
  /** The timeline adds this to a configuration. */
  change?: MemberChange;
}

/** The difference between a configuration and the one before it. */
export interface MemberChange {
  /** The change in a few words, such as "promote n4". */
  text: string;
  /** Its effect, such as "3 → 4 voters". */
  detail: string;
  added: string[];
  removed: string[];
  /** The voters before and after it, if they differ and are known. */
  voters?: { before: string[]; after: string[] };
}

export interface Fault {
  kind: "down" | "pause" | "link" | "disk" | "clock";
  from: number;
  to?: number;
  text: string;
  tag: string | null;
  repair: string | null;
  servers: string[];
  percent?: number;
  cut?: [string, string][];
}

export interface Curve {
  chart: string;
  name: string;
  unit: string;
  points: [number, number | null][];
}
