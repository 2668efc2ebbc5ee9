// The JSON with which the engine answers, for `tsc --checkJs`. The Rust types explain each field.

import { Curve, Stream } from "#viewer/stream.js";

/** A scenario that has been simulated: `session::Session`, and the scenario's text. */
export interface Run {
  text: string;
  stream: Stream;
  lines: PlayedLine[];
  is_final: boolean;
  end: number;
  all_events_from: number;
  refusal: { error: string; line: number } | null;
  reached: ({ at: number; position: number; evidence: string } | null)[];
  advised: { position: number; text: string | null; is_urgent: boolean }[];
  scenes: ({ from: number; to: number } | null)[];
  measurements: Measurement[];
}

export interface Measurement {
  at: number;
  read_mode: string;
  read_ms: number;
}

export interface PlayedLine {
  line: number;
  /** Has one key, which is the kind of the command. */
  command: Record<string, any>;
  from_us: number;
  until_us: number;
}

/** A `lesson::Lesson` that is open at one of its slides. */
export interface Lesson {
  title: string;
  text: string;
  slides: Slide[];
  guarantees: string[];
  goals: { text: string; hint: string }[];
  experiment: { columns: Knob; rows: Knob; hint: string } | null;
  sizes: number[];
  /** The name of a lesson of the course, or the whole text of any other. */
  source: string;
  slide: Slide;
  /** The number of `slide`, from 1. */
  number: number;
  /** The name from which the seed of the task was made. */
  learnerName: string;
}

interface Knob {
  name: string;
  positions: [label: string, value: string][];
}

export interface Slide {
  kind: "say" | "ask" | "conclude" | "task";
  text: string;
  answers: { text: string; is_right: boolean; reason: string }[];
  scenario: string;
  introduced?: string[] | null;
  introduces?: string[];
}

/** An `exercise::Round`. */
export interface Round {
  cases: Case[];
  solution: { round: number; seed: number; answers: Answer[] };
}

export interface Case {
  term: number;
  log: number[];
  matter: {
    term?: number;
    log?: number[];
    voted_for?: number | null;
    previous?: number;
    commit?: number;
    matched?: number[];
  };
  is_figure_7: boolean;
}

export type Answer = boolean | number[] | null | number;

export interface CourseEntry {
  name: string;
  title: string;
  summary: string;
  minutes: number;
  is_basic: boolean;
  is_required: boolean;
}

/** A `hand_in::HandIn`. The engine fills in the fields that are left out. */
export interface HandIn {
  name: string;
  required?: string[];
  solutions: Solution[];
  puzzles?: Record<string, string>;
}

export interface Solution {
  lesson: string;
  run: { session: string } | { experiment: [number, object[]] } | { recorded: object };
  guarantee: string | null;
  explanation: string;
}

export interface Checklist {
  name: string;
  seed: number;
  tasks: TaskItem[];
  puzzles: PuzzleItem[];
  needed: string[];
  invariants: { statement: string; runs: number; lacking: string[] }[];
}

export interface TaskItem {
  lesson: string;
  slide: number;
  behaviour: string;
  is_of_course: boolean;
  is_required: boolean;
  status: { kind: "shown" | "missing" | "rejected"; why?: string };
  recorded_on: string | null;
  commands: [string, string] | null;
  goals: string[];
  evidence: string[];
  accepted: string[];
  hint: string;
  guarantee: string | null;
  explanation: string;
}

export interface PuzzleItem {
  name: string;
  title: string;
  is_required: boolean;
  status: TaskItem["status"];
  evidence: string;
}

export interface Catalogue {
  puzzles: Puzzle[];
  guarantees: [guarantee: string, name: string, meaning: string][];
  course: CourseEntry[];
  syntax: [heading: string, forms: [usage: string, help: string][]][];
  stories: { name: string; title: string; scenario: string }[];
  rules: Rule[];
}

export interface Puzzle {
  name: string;
  title: string;
  lesson: string;
}

/** A `search::ShownExecution`. */
export interface Execution {
  stream: Stream;
  steps: string[];
  choices: { moves: Move[]; remaining: [kind: string, count: number][] }[];
  max_term: number;
}

export interface Move {
  step: string;
  server: string;
  description: string;
  message: number | null;
}

/** A `level::ShownGame`. */
export interface Game {
  level: Level;
  execution: Execution;
  is_won: boolean;
  with_rule: Stream | null;
  reports: [name: string, address: string][];
}

interface Level {
  lesson: string;
  rule: string | null;
  flaw: string;
  harm: string;
  given: number;
  position: string;
  idea: string;
  par: number;
  moral: string;
}

export interface Rule {
  name: string;
  section: string;
  statement: string;
  consequence: string;
  property: string;
  is_simulated: boolean;
  is_variant: boolean;
  code: { file: string; line: number; text: string } | null;
}

/** An `incident::Incident`. */
export interface Incident {
  curves: Curve[];
  causes: {
    name: string;
    meaning: string;
    sign: string;
    question: string;
    evidence: string[];
    hint: string;
  }[];
  remedies: { name: string; meaning: string; result: string }[];
  cause: number;
  server: string;
  evidence: { start: number; end: number };
  now: number;
  story: string;
}

/** An `incident::Aftermath`. */
export interface Aftermath {
  curves: Curve[];
  effect: { kind: "right" | "needless" | "useless"; trouble?: string };
  lost_writes: number;
  scenario: string;
}

/** The `News` of a live cluster, which `raftlab demo` and `raftlab up` send. */
export interface News {
  stream: Stream;
  told: number;
  captions: [at: number, text: string][];
  processes: Record<string, { pid: number | null; port: number; directory: string }>;
  last_value: number;
  outage: number | null;
  ended: { verdict: string; message: string; results: string[]; report: string } | null;
}
