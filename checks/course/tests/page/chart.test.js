// The lines of a chart.

import assert from "node:assert/strict";
import { test } from "node:test";

import { stepPath } from "#viewer/chart.js";

test("a burst within one pixel does not raise the time before it", () => {
  const points = [
    [0, 11],
    [50, 11],
    [50.1, 12],
    [50.2, 14],
  ];
  assert.match(stepPath(points, { x: Number }, Number), /V11.0H50V14.0H50$/);
});
