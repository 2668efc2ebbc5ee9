// Resolves `#page/…` and `#viewer/…` for Node.js, as the page's import map does for browsers.
// Usage: node --import ./import-map.js --test

import { registerHooks } from "node:module";

const FOLDERS = {
  "#page": "../../src/page",
  "#viewer": "../../../../model/viewer/src/viewer",
};

/** The hook that Node.js calls for each import. */
function resolve(specifier, context, nextResolve) {
  const [prefix, file] = specifier.split("/");
  if (!Object.hasOwn(FOLDERS, prefix)) return nextResolve(specifier, context);

  const url = new URL(`${FOLDERS[prefix]}/${file}`, import.meta.url);
  return { url: url.href, format: "module", shortCircuit: true };
}

registerHooks({ resolve });
