// What the page adds to the types of `answers.d.ts`.

import { Stream } from "#viewer/stream.js";

declare module "#page/answers.js" {
  interface Run {
    /** The scenario. */
    text: string;
  }

  interface Lesson {
    /** The name of a lesson of the course, or the whole text of any other. */
    source: string;
    /** The open slide, and its number from 1. */
    slide: Slide;
    number: number;
  }

  /** The `News` of a live cluster, which `raftlab demo` and `raftlab up` send. */
  export interface News {
    stream: Stream;
    told: number;
    lines: [at: number, text: string][];
    now: number;
    users_turn_from: number | null;
    captions: [at: number, text: string][];
    processes: Record<string, { pid: number | null }>;
    last_value: number;
    ended: { sentence: string; has_passed: boolean; report: string | null } | null;
  }
}
