// The JSON with which the engine answers, for `tsc --checkJs`. The Rust types explain each field.

import { Stream } from "#viewer/stream.js";

/** A scenario that has been simulated: `session::Session`, and the scenario's text. */
export interface Run {
  text: string;
  stream: Stream;
  lines: PlayedLine[];
  is_final: boolean;
  end: number;
  all_events_from: number;
  refusal: { error: string; line: number } | null;
  reached: ({ at: number; evidence: string } | null)[];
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
  goals: { text: string; rank: number }[];
  hint: string;
  /** The name of a lesson of the course, or the whole text of any other. */
  source: string;
  slide: Slide;
  /** The number of `slide`, from 1. */
  number: number;
}

export interface Slide {
  kind: "say" | "ask" | "conclude" | "task";
  text: string;
  answers: { text: string; is_right: boolean; reason: string }[];
  scenario: string;
  earlier: number;
}

export interface Catalogue {
  course: [name: string, title: string][];
  syntax: [heading: string, forms: [usage: string, help: string][]][];
  stories: { name: string; title: string; scenario: string }[];
  rules: Rule[];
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
