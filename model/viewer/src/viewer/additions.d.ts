// What the page adds to the types of `stream.d.ts`.

export {};

declare module "#viewer/stream.js" {
  export type States = Record<string, ServerState>;

  interface Stream {
    /** A session leaves out the heartbeats before this time. */
    heartbeatsFrom?: number;
  }

  interface StreamEvent {
    /** The result of `Timeline.isQuiet`, once it is known. */
    isQuiet?: boolean;
  }

  interface ServerState {
    /** True once the removal of the server is committed. */
    isRemoved?: boolean;
  }
}
