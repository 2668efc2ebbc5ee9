import js from "@eslint/js";
import globals from "globals";

// The paths below start at the root of the repository, where `.ci/page` runs ESLint.
export default [
  js.configs.recommended,
  {
    rules: {
      complexity: ["error", 15],
      curly: ["error", "multi-line"],
      eqeqeq: "error",
      "max-lines-per-function": ["error", 70],
      "no-nested-ternary": "error",
      "no-param-reassign": "error",
      "no-return-assign": ["error", "always"],
      "no-sequences": ["error", { allowInParentheses: false }],
      "no-shadow": "error",
      "no-unused-expressions": "error",
      "no-var": "error",
      "no-void": "error",
      "prefer-const": "error",
      "no-restricted-syntax": [
        "error",
        {
          selector:
            ":matches(Program, ExportNamedDeclaration) > VariableDeclaration[kind!='const']",
          message: "A module has no mutable variables: keep state in an object.",
        },
        {
          selector: "VariableDeclarator[id.type='ArrayPattern'][init.type='ArrayExpression']",
          message: "Declare one variable in each statement.",
        },
      ],
    },
  },
  {
    files: ["model/viewer/src/viewer/*.js", "checks/course/src/page/*.js"],
    languageOptions: { globals: globals.browser },
    rules: {
      "no-restricted-imports": [
        "error",
        {
          patterns: [
            {
              regex: "^[^#]",
              message: "In the page, only `#viewer/…` and `#page/…` can be resolved.",
            },
          ],
        },
      ],
    },
  },
  {
    files: ["checks/course/film.js", "checks/course/tests/page/*.js"],
    languageOptions: { globals: globals.node },
  },
];
