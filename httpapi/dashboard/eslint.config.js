import js from "@eslint/js";
import globals from "globals";

export default [
  { ignores: ["web/vendor/", "**/*_gen.*"] },
  js.configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "no-console": "error",
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-restricted-properties": ["error", { property: "innerHTML", message: "Texts are texts, never markup." }],
      "no-restricted-syntax": [
        "error",
        { selector: "Identifier[name='dangerouslySetInnerHTML']", message: "Texts are texts, never markup." },
      ],
      "no-var": "error",
      "object-shorthand": "error",
      "prefer-const": "error",
      "max-lines": ["error", 400],
    },
  },
  { files: ["web/**"], languageOptions: { globals: globals.browser } },
  {
    files: ["*.js", "test/**"],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
    rules: { "no-console": "off" },
  },
];
