import js from "@eslint/js";
import globals from "globals";
import { rules } from "./eslint-rules.js";

export default [
  { ignores: ["web/vendor/", "**/*_gen.*"] },
  js.configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "no-console": "error",
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-restricted-properties": [
        "error",
        {
          property: "innerHTML",
          message: "Do not insert strings as HTML. Use the html template tag, which escapes its values.",
        },
      ],
      "no-restricted-syntax": [
        "error",
        {
          selector: "Identifier[name='dangerouslySetInnerHTML']",
          message: "Do not insert strings as HTML. Use the html template tag, which escapes its values.",
        },
      ],
      "no-var": "error",
      "object-shorthand": "error",
      "prefer-const": "error",
      "max-lines": ["error", 400],
    },
  },
  {
    files: ["web/**"],
    languageOptions: { globals: globals.browser },
    plugins: { dashboard: { rules } },
    rules: { "dashboard/layered-imports": "error", "dashboard/no-any": "error", "dashboard/typed-requests": "error" },
  },
  {
    files: ["*.js", "test/**"],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
    rules: { "no-console": "off" },
  },
];
